package names

import (
	"testing"

	"strake/files"
	"strake/files/kv"
	"strake/files/locks"
	"strake/proto/filespb"
)

func openSharer(s *State) uint64 {
	return s.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{SharesLocks: true}}}, 1).Session
}

func TestTheNextNameServerTrustsOnlyLapsedLocksThatNothingCanHaveDisturbed(t *testing.T) {
	expire := func(s *State, session files.Session) { s.Expire(session, 1) }
	cases := map[string]struct {
		format uint32
		end    func(*State, files.Session)
		kept   bool
	}{
		"an expiry":                     {files.LinksFormat, expire, true},
		"release 0.3.0 may have served": {files.FirstFormat, expire, false},
		"release 0.3.0 has ended it": {files.LinksFormat, func(s *State, session files.Session) {
			s.do(func() { s.delete(sessionKey(session)) })
		}, false},
		"a metadata restore": {files.LinksFormat, func(s *State, session files.Session) {
			expire(s, session)
			s.Rewound(1000, 1)
		}, false},
		"a return to a snapshot": {files.LinksFormat, func(s *State, session files.Session) {
			expire(s, session)
			_, snapshot := s.Take()
			*s = *NewState(SetBack(snapshot, snapshot, 1))
		}, false},
	}
	held := locks.Whole(locks.Flock, 1, true).Message()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := NewState(NewView(&kv.Tree{}, Settings{AllowedFormat: c.format}))
			former := openSharer(s)
			set := &filespb.SetLocks{Inode: files.RootInode, Added: held, Locks: []*filespb.Lock{held}}
			s.Change(&filespb.Request{Session: former, Op: &filespb.Request_SetLocks{SetLocks: set}}, 1)
			c.end(s, files.Session(former))

			_, stored := s.Take()
			s = NewState(stored)
			s.LoadLapsedLocks(2)
			if list := s.LockedFiles(); len(list) > 0 {
				t.Errorf("inodes %v count as locked", list)
			}
			r := &filespb.Reclaim{Former: former, Files: []*filespb.LockedFile{{Inode: files.RootInode, Holders: set.Locks}}}
			reply := s.Change(&filespb.Request{Session: openSharer(s), Op: &filespb.Request_Reclaim{Reclaim: r}}, 2)
			if kept := len(reply.LockedFiles) > 0; kept != c.kept {
				t.Errorf("the lock is reclaimed: %v", kept)
			}
			if ended := s.endedSharers(); len(ended) > 0 {
				t.Errorf("sessions %v have left rows", ended)
			}
		})
	}
}
