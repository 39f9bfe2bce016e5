package names

import (
	"syscall"

	"strake/files"
	"strake/files/lapse"
	"strake/files/locks"
	"strake/proto/filespb"
)

// noteLapse records a session's advisory locks, so that its node can reclaim them. It must be called before
// the session ends.
func (s *State) noteLapse(session files.Session) {
	var list []lapse.File
	for key := range s.tree.From(sessionLocksPrefix(session), "") {
		file := holdingOf[files.Inode](key)
		list = append(list, lapse.File{Inode: file, Held: s.locksOf(file, session), State: s.stateOf(file)})
	}
	for _, forgotten := range s.lapsed.Add(session, list, s.now) {
		s.dropLocks(forgotten)
	}
}

// locksOf returns a session's locks on a file in the form that its node uses, with Session set to 0.
func (v *View) locksOf(file files.Inode, session files.Session) (set locks.Set) {
	value, _ := v.tree.Get(fileLocksKey(file, session))
	for d := (decoder{value}); d.rest != ""; {
		set = append(set, d.lock(0))
	}
	return set
}

func (v *View) stateOf(file files.Inode) string {
	in, _ := v.inode(file)
	return in.state()
}

// state returns lapse.File.State. A rename sets the change time.
func (in inode) state() string {
	in.writer, in.project = 0, 0
	return in.encode()
}

// reclaim gives a new session the locks of its node's previous session (invariant F13 of package files).
func (s *State) reclaim(session files.Session, r *filespb.Reclaim, reply *filespb.Reply) syscall.Errno {
	if !s.SharesLocks(session) {
		return syscall.ENOLCK
	}
	// Session numbers rise with the clock. If the locks have already passed to this session or a later one,
	// the request is a retry or was delayed.
	if former := s.lapsed.LastHeir(files.Session(r.GetFormer())); former < session {
		if _, open := s.Owner(former); open {
			s.replaceSession(former, session)
			reply.Ended = uint64(former)
		}
		for _, wanted := range r.GetFiles() {
			s.reclaimFile(former, session, files.Inode(wanted.GetInode()), locks.SetOf(wanted.GetHolders()))
		}
		s.lapsed.Reclaimed(former, session)
		s.dropLocks(former)
	}
	for key := range s.tree.From(sessionLocksPrefix(session), "") {
		file := holdingOf[files.Inode](key)
		reply.LockedFiles = append(reply.LockedFiles, &filespb.LockedFile{Inode: uint64(file), Holders: s.locksOf(file, session).Messages()})
	}
	return 0
}

// replaceSession ends the session of a process that has crashed. No waiter can take its locks during the
// transaction.
func (s *State) replaceSession(former, successor files.Session) {
	s.noteLapse(former)
	if s.UsesWriteLeases(successor) {
		s.passWriteLeases(former, successor)
	}
	s.endSession(former)
}

func (s *State) reclaimFile(former, session files.Session, file files.Inode, wanted locks.Set) {
	state := s.stateOf(file)
	var kept locks.Set
	for _, l := range wanted[:min(len(wanted), files.MaxLocks)] {
		if l.Advisory() && s.lapsed.Proves(former, file, state, l.In(0)) {
			kept = append(kept, l)
		}
	}
	if len(kept) > 0 {
		s.putLocks(file, session, kept)
	}
}
