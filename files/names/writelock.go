package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// lock gives a session a file's write lock. The caller stores the inode.
func (s *State) lock(session files.Session, in *inode) {
	in.writer = session
	if s.Cache {
		in.stage = hiddenWriting
	}
	s.put(lockKey(session, in.number), encodeClock(s.clock))
	s.relocked = append(s.relocked, in.number)
}

// unlock releases a file's write lock. A file that is still hidden will never be complete, and is removed.
func (s *State) unlock(session files.Session, file files.Inode) {
	s.delete(lockKey(session, file))
	s.relocked = append(s.relocked, file)
	in, errno := s.inode(file)
	if errno != 0 {
		return
	}
	if in.stage != visible {
		s.unlinkCached(&in)
		return
	}
	in.writer = 0
	s.putInode(&in)
}

func (s *State) release(session files.Session, r *filespb.Release) {
	file := files.Inode(r.GetInode())
	since, held := s.tree.Get(lockKey(session, file))
	if held && clockOf(since) <= files.Clock(r.GetSince()) {
		s.unlock(session, file)
	}
}

// Writer returns the session that has a file's write lock, or 0.
func (v *View) Writer(file files.Inode) files.Session {
	in, _ := v.inode(file)
	return in.writer
}

// Holder describes a session that has a lock on a file.
func (v *View) Holder(session files.Session, file files.Inode) *filespb.LockHolder {
	owner, _ := v.Owner(session)
	since, writes := v.tree.Get(lockKey(session, file))
	return &filespb.LockHolder{Session: uint64(session), Owner: owner, Since: uint64(clockOf(since)), TakesTurns: writes && v.UsesWriteLeases(session)}
}

func (s *State) openForWriting(session files.Session, r *filespb.Open, reply *filespb.Reply) syscall.Errno {
	in, errno := s.regular(files.Inode(r.GetInode()))
	if errno != 0 {
		return errno
	}
	if in.writer != session && !s.mayLock(&in) {
		return syscall.EDQUOT
	}
	if holder := s.writeLockBlocker(session, &in); holder != 0 {
		reply.Holder = s.Holder(holder, in.number)
		return syscall.EBUSY
	}
	s.noteWriter(in.number)
	if s.Cache && in.stage == visible {
		s.renumber(&in, r.Truncate)
	}
	s.lock(session, &in)
	s.putInode(&in)
	s.addContent(session, &in, files.Clock(r.Since), reply)
	return 0
}

// writeLockBlocker returns the session that prevents the given session from taking a file's write lock, or 0.
//
// A node that does not share its locks has only the write lock, taken at the open, to exclude other nodes.
// So it does not get the write lock while others hold advisory locks on the file, and others get no
// advisory lock while it holds the write lock.
func (v *View) writeLockBlocker(session files.Session, in *inode) files.Session {
	switch {
	case in.writer == session:
		return 0
	case in.writer != 0 || v.SharesLocks(session):
		return in.writer
	}
	for l := range v.Locks(in.number) {
		return l.Session
	}
	return 0
}

// Overtaken returns the writer whose next commit could undo a session's change of attributes, or nil. That commit
// sets the time of the last write. The first commit of a file can also set its mode and its owner, unless they have
// changed meanwhile, so it would undo a request that sets their present values.
func (v *View) Overtaken(session files.Session, r *filespb.SetAttr) *filespb.LockHolder {
	in, _ := v.inode(files.Inode(r.GetInode()))
	if in.writer == 0 || in.writer == session || !v.UsesWriteLeases(in.writer) {
		return nil
	}
	keeps := func(requested *uint32, present uint32) bool { return requested != nil && *requested == present }
	mayBeDeferred := r.Atime != nil || keeps(r.Mode, in.mode&permissionBits) || keeps(r.Uid, in.uid) || keeps(r.Gid, in.gid)
	if r.Mtime == nil && !(in.size == 0 && mayBeDeferred) {
		return nil
	}
	return v.Holder(in.writer, in.number)
}
