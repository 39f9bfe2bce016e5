package names

import (
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/changefeed"
	"strake/files/kv"
	"strake/files/lapse"
	"strake/files/quota"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// State is the newest state. It is not safe for concurrent use.
type State struct {
	View
	// Cleaning holds the volumes that must not be granted now, because the name server is writing them itself.
	Cleaning map[files.VolumeNumber]bool
	// Unfit holds the volumes that the cell has found damaged, or that need a recovery. They are not granted either.
	Unfit map[files.VolumeNumber]bool
	// CacheLimit, if not 0, is a size in bytes to which a cache shrinks, because other data needs the space.
	CacheLimit uint64
	// NoRoom says that the cell or the quota has no room for the index to grow. New names and attributes are then refused.
	NoRoom bool
	// QuotasSuspended says that the file system is being restored, or is a standby's replica.
	QuotasSuspended bool
	// Lacking, if not nil, returns a session that may not honor some features, or 0.
	Lacking func(files.Features) files.Session
	// Books holds the quota counters, which are updated with the rows. The name server supplies the limits.
	Books *quota.Books
	// Feed has the last changes, including those that are not durable yet.
	Feed *changefeed.Feed

	acls     sharedACLs
	relocked []files.Inode // the files whose locks have changed since TakeRelocked
	// lapsed is not undone with a transaction, so it changes only when the transaction can no longer fail.
	lapsed lapse.Table

	author         files.Session // the session whose kernel already knows of the current change, or 0
	checksQuotas   bool          // as in the current request
	deletedProject bool          // by the current transaction
	now            int64         // the time of the current request, in Unix nanoseconds
	log            []byte        // the encoded entries of all transactions since Take
	undo           []kv.Entry    // the entries that reverse the current transaction, in the order of its changes
}

// NewState returns a State that continues from a View.
func NewState(v *View) *State {
	s := &State{View: v.clone(), Cleaning: map[files.VolumeNumber]bool{}, Books: quota.NewBooks(), Feed: changefeed.New(v.clock), acls: v.loadACLs()}
	s.countRows()
	return s
}

func (v *View) clone() View { return View{v.Settings, v.header, v.tree.Copy(), v.features} }

// Pending returns the size of the entries that Take would return.
func (s *State) Pending() int { return len(s.log) }

// Take returns the entries of all transactions since its last call, and the state after them.
func (s *State) Take() (entries []byte, after *View) {
	if len(s.log) > 0 {
		s.put(headerRow, s.header.encode())
	}
	entries = s.log
	s.log, s.undo = nil, nil
	return entries, new(s.clone())
}

// TakeRelocked returns the files whose write lock or advisory locks may have changed since its last call.
func (s *State) TakeRelocked() []files.Inode {
	list := s.relocked
	s.relocked = nil
	return list
}

func (s *State) put(key, value string) { s.apply(kv.Entry{Key: key, Value: value}) }
func (s *State) delete(key string)     { s.apply(kv.Entry{Key: key, Deleted: true}) }
func (s *State) putInode(in *inode)    { s.put(inodeKey(in.number), in.encode()) }
func (s *State) putVolume(v volume)    { s.put(volumeKey(v.number), v.encode()) }

func (s *State) apply(e kv.Entry) {
	s.undo = append(s.undo, s.store(e))
	s.log = e.Append(s.log)
}

// transact runs change as a transaction. If change fails or writes nothing, the state stays as it was, and
// so does its clock.
func (s *State) transact(change func() syscall.Errno) syscall.Errno {
	before, logged := s.header, len(s.log)
	s.undo, s.acls.released = s.undo[:0], s.acls.released[:0]
	s.deletedProject = false
	s.clock++
	errno := change()
	if errno != 0 {
		for _, e := range slices.Backward(s.undo) {
			s.store(e)
		}
		s.log = s.log[:logged]
	} else {
		if s.deletedProject {
			s.recountSharers()
		}
		s.deleteUnusedACLs()
		s.invalidateLapsedOnChange()
		s.noteChanges()
	}
	if len(s.log) == logged {
		s.header = before
	}
	return errno
}

// do is transact for a change that cannot fail.
func (s *State) do(change func()) {
	_ = s.transact(func() syscall.Errno {
		change()
		return 0
	})
}

// Numbered reports whether a request needs a slot and a number, because repeating it would change its result.
func Numbered(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Create, *filespb.Request_Remove, *filespb.Request_Rename, *filespb.Request_SetAttr,
		*filespb.Request_Commit, *filespb.Request_Grant, *filespb.Request_Evict,
		*filespb.Request_SetLocks, *filespb.Request_Link, *filespb.Request_SetXattr, *filespb.Request_SetDirectoryQuota:
		return true
	}
	return false
}

// Change executes a request that is not read-only (see Reads), at a time in Unix nanoseconds. The reply may
// be sent once the state is durable.
func (s *State) Change(r *filespb.Request, now int64) *filespb.Reply {
	s.now, s.checksQuotas = now, r.ChecksQuotas
	_, open := s.Owner(files.Session(r.Session))
	switch {
	case !open && r.GetOpenSession() == nil:
		return &filespb.Reply{Expired: true}
	case r.Number == 0 || plantedbug.Is(plantedbug.RetryDoneTwice):
		return s.execute(r)
	case !Numbered(r) || r.Slot >= files.Slots:
		return refusal(syscall.EINVAL)
	}
	return s.executeOnce(r)
}

func refusal(errno syscall.Errno) *filespb.Reply { return &filespb.Reply{Errno: uint32(errno)} }

// executeOnce stores the reply to a numbered request, and returns the stored reply if the node repeats the request.
// The reply is a row like any other, so it survives a move of the name server.
func (s *State) executeOnce(r *filespb.Request) *filespb.Reply {
	key := replyKey(files.Session(r.Session), r.Slot)
	value, _ := s.tree.Get(key)
	stored := decoder{value}
	last := stored.number()
	if r.Number < last { // It is a delayed copy, for which the node no longer waits.
		return refusal(syscall.EIO)
	}
	if r.Number == last {
		reply := &filespb.Reply{}
		if proto.Unmarshal([]byte(stored.text()), reply) != nil {
			return refusal(syscall.EIO)
		}
		if asksAnew := reply.OverQuota && r.ChecksQuotas; !asksAnew {
			return reply
		}
	}
	reply := s.execute(r)
	encoded, _ := proto.Marshal(reply) // It has no text that could be invalid.
	s.do(func() { s.put(key, pack("", r.Number)+string(encoded)) })
	return reply
}

func (s *State) execute(r *filespb.Request) *filespb.Reply {
	reply := &filespb.Reply{}
	if !s.Cache { // In a cache, a request can also evict files.
		s.author = files.Session(r.Session)
	}
	errno := s.transact(func() syscall.Errno { return s.dispatch(r, reply) })
	s.author = 0
	if errno == syscall.EDQUOT && !r.ChecksQuotas { // A node of release 0.6.0 then repeats the request with that field.
		return &filespb.Reply{Errno: uint32(syscall.ENOSPC), OverQuota: true}
	}
	if errno != 0 {
		return &filespb.Reply{Errno: uint32(errno), Holder: reply.Holder, DirectoryQuotas: reply.DirectoryQuotas}
	}
	return reply
}

func (s *State) dispatch(r *filespb.Request, reply *filespb.Reply) syscall.Errno {
	if errno := s.admit(r, reply); errno != 0 {
		return errno
	}
	session := files.Session(r.Session)
	switch op := r.Op.(type) {
	case *filespb.Request_OpenSession:
		return s.openSession(op.OpenSession, reply)
	case *filespb.Request_CloseSession:
		return s.closeSession(session, files.Session(op.CloseSession.GetSuccessor()))
	case *filespb.Request_Heartbeat:
		s.heartbeat(session, op.Heartbeat, reply)
		return 0
	case *filespb.Request_Open:
		return s.openForWriting(session, op.Open, reply)
	case *filespb.Request_Release:
		s.release(session, op.Release)
		return 0
	case *filespb.Request_SetLocks:
		return s.setLocks(session, op.SetLocks, reply)
	case *filespb.Request_Reclaim:
		return s.reclaim(session, op.Reclaim, reply)
	case *filespb.Request_Create:
		return s.create(session, op.Create, reply)
	case *filespb.Request_Link:
		return s.addLink(op.Link, reply)
	case *filespb.Request_SetXattr:
		return s.setXattr(op.SetXattr, reply)
	case *filespb.Request_Remove:
		s.evictUnlisted(session, op.Remove)
		return s.remove(op.Remove, reply)
	case *filespb.Request_Rename:
		return s.rename(session, op.Rename, reply)
	case *filespb.Request_SetAttr:
		return s.setAttr(op.SetAttr, reply)
	case *filespb.Request_SetDirectoryQuota:
		return s.setDirectoryQuota(op.SetDirectoryQuota, reply)
	case *filespb.Request_Commit:
		return s.commit(session, op.Commit, reply)
	case *filespb.Request_Grant:
		return s.grant(session, files.VolumeNumber(op.Grant.GetVolume()), reply)
	case *filespb.Request_Evict:
		return s.evictOnRequest(op.Evict)
	}
	return syscall.EINVAL
}
