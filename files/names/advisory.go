package names

import (
	"iter"
	"syscall"

	"strake/files"
	"strake/files/locks"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// The flags of a stored lock.
const (
	flagExclusive = 1 << iota
	flagClosing
)

func fileLocksPrefix(file files.Inode) string { return pack(locksByFile, uint64(file)) }

func fileLocksKey(file files.Inode, session files.Session) string {
	return pack(fileLocksPrefix(file), uint64(session))
}

// lockerOf returns the session in a fileLocksKey.
func lockerOf(key string) files.Session {
	k := keyDecoder(key)
	k.inode()
	return k.session()
}

func sessionLocksPrefix(session files.Session) string { return pack(locksBySession, uint64(session)) }

func sessionLocksKey(session files.Session, file files.Inode) string {
	return pack(sessionLocksPrefix(session), uint64(file))
}

func encodeLocks(set locks.Set) string {
	var numbers []uint64
	for _, l := range set {
		var flags uint64
		if l.Exclusive {
			flags |= flagExclusive
		}
		if l.Closing {
			flags |= flagClosing
		}
		numbers = append(numbers, uint64(l.Kind), flags, l.Owner, l.First, l.Last, uint64(l.PID))
	}
	return pack("", numbers...)
}

func (d *decoder) lock(session files.Session) locks.Lock {
	kind, flags := locks.Kind(d.number()), d.number()
	return locks.Lock{
		Session:   session,
		Kind:      kind,
		Exclusive: flags&flagExclusive != 0,
		Closing:   flags&flagClosing != 0,
		Owner:     d.number(),
		First:     d.number(),
		Last:      d.number(),
		PID:       uint32(d.number()),
	}
}

// Locks returns the advisory locks and the delegation on a file. The state must not change meanwhile.
func (v *View) Locks(file files.Inode) iter.Seq[locks.Lock] {
	return func(yield func(locks.Lock) bool) {
		for key, value := range v.tree.From(fileLocksPrefix(file), "") {
			session := lockerOf(key)
			if v.hasLapsed(session) {
				continue
			}
			for d := (decoder{value}); d.rest != ""; {
				if !yield(d.lock(session)) {
					return
				}
			}
		}
	}
}

// LockedFiles returns the files that have advisory locks or a delegation, in order.
func (v *View) LockedFiles() (list []files.Inode) {
	for key := range v.tree.From(locksByFile, "") {
		if v.hasLapsed(lockerOf(key)) {
			continue
		}
		k := keyDecoder(key)
		if file := k.inode(); len(list) == 0 || list[len(list)-1] != file {
			list = append(list, file)
		}
	}
	return list
}

// Conflict returns a lock that keeps a program from getting the wanted lock. The write lock of a node that
// does not share its locks (see View.SharesLocks) counts as an advisory lock on the whole file: see
// writeLockBlocker.
func (v *View) Conflict(file files.Inode, wanted locks.Lock) (conflict locks.Lock, found bool) {
	if writer := v.unsharedWriter(file); writer != 0 {
		return locks.Whole(locks.Write, 0, true).In(writer), true
	}
	return locks.Conflict(v.Locks(file), wanted)
}

func (v *View) unsharedWriter(file files.Inode) files.Session {
	if writer := v.Writer(file); !v.SharesLocks(writer) {
		return writer
	}
	return 0
}

// foreignConflict returns a lock of another session that conflicts with wanted.
func (v *View) foreignConflict(file files.Inode, wanted locks.Lock) (conflict locks.Lock, found bool) {
	for l := range v.Locks(file) {
		if l.Session != wanted.Session && l.Conflicts(wanted) {
			return l, true
		}
	}
	return locks.Lock{}, false
}

// setLocks replaces a session's locks on a file. The node has made sure that they do not conflict with each other.
// The reply has the file's attributes, so that the new holder learns what the previous holder has written.
func (s *State) setLocks(session files.Session, r *filespb.SetLocks, reply *filespb.Reply) syscall.Errno {
	file := files.Inode(r.GetInode())
	if !s.SharesLocks(session) || len(r.GetLocks()) > files.MaxLocks {
		return syscall.ENOLCK
	}
	var set locks.Set
	for _, m := range r.GetLocks() {
		l := locks.Of(m)
		if !l.Advisory() {
			return syscall.EINVAL
		}
		set = append(set, l)
	}
	if r.GetAdded() == nil {
		s.putLocks(file, session, set)
		return 0
	}
	_, conflicts := s.foreignConflict(file, locks.Of(r.Added).In(session))
	if conflicts && !plantedbug.Is(plantedbug.LockGrantedTwice) || s.unsharedWriter(file) != 0 {
		return syscall.EAGAIN
	}
	s.noteGrant(file, locks.Of(r.Added).In(session))
	delegation := locks.Whole(locks.Delegation, 0, true).In(session)
	if _, shared := s.foreignConflict(file, delegation); r.Claim && !shared && !s.lapsed.Expected(file, s.now) {
		s.noteGrant(file, delegation)
		set = locks.Set{delegation}
		reply.Claimed = true
	}
	s.putLocks(file, session, set)
	if in, errno := s.inode(file); errno == 0 {
		reply.Attr = s.attr(&in)
	}
	return 0
}

func (s *State) putLocks(file files.Inode, session files.Session, set locks.Set) {
	s.relocked = append(s.relocked, file)
	if len(set) == 0 {
		s.delete(fileLocksKey(file, session))
		s.delete(sessionLocksKey(session, file))
		return
	}
	s.put(fileLocksKey(file, session), encodeLocks(set))
	s.put(sessionLocksKey(session, file), "")
}
