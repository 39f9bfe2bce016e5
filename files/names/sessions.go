package names

import (
	"strings"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// maxOwner bounds the text that names a node, in bytes.
const maxOwner = 200

func (s *State) openSession(r *filespb.OpenNodeSession, reply *filespb.Reply) syscall.Errno {
	if len(s.rows(sessions, "", files.MaxNodes)) == files.MaxNodes {
		return syscall.EUSERS
	}
	session := files.Session(s.clock)
	owner := r.GetOwner()
	owner = strings.ToValidUTF8(owner[:min(len(owner), maxOwner)], "")
	s.put(sessionKey(session), owner)
	if r.GetSharesLocks() {
		s.put(sharerKey(session), "")
		reply.SharesLocks = true
	}
	if _, stored := s.tree.Get(inodeKey(files.RootInode)); !stored {
		s.touch(files.RootInode) // The top directory gets its first times.
	}
	reply.Session = uint64(session)
	return 0
}

// closeSession ends a session, and passes its write leases to a successor unless that is 0.
func (s *State) closeSession(session, successor files.Session) syscall.Errno {
	if successor != 0 {
		if successor == session || !s.UsesWriteLeases(successor) {
			return syscall.EINVAL
		}
		s.passWriteLeases(session, successor)
	}
	s.endSession(session)
	return 0
}

func (s *State) passWriteLeases(session, successor files.Session) {
	for _, row := range s.rows(lockPrefix(session), "", all) {
		if in, errno := s.inode(holdingOf[files.Inode](row.Key)); errno == 0 {
			s.delete(row.Key)
			s.lock(successor, &in)
			s.putInode(&in)
		}
	}
}

// Expire ends a session, at a time in Unix nanoseconds.
func (s *State) Expire(session files.Session, now int64) {
	s.now = now
	s.do(func() {
		s.noteLapse(session)
		s.markLapsed(session)
		s.endSession(session)
	})
}

func (s *State) endSession(session files.Session) {
	needsNothing := &filespb.NodeHeartbeat{Seen: uint64(s.clock)}
	s.releaseUnlisted(session, needsNothing)
	for _, row := range s.rows(replyPrefix(session), "", all) {
		s.delete(row.Key)
	}
	if !s.hasLapsed(session) {
		s.dropLocks(session)
	}
	s.delete(sessionKey(session))
	s.Books.EndSession(session)
}

// dropLocks removes the rows that only a session which shares its locks has.
func (s *State) dropLocks(session files.Session) {
	if _, found := s.tree.Get(sharerKey(session)); !found {
		return
	}
	for _, row := range s.rows(sessionLocksPrefix(session), "", all) {
		s.putLocks(holdingOf[files.Inode](row.Key), session, nil)
	}
	s.delete(sharerKey(session))
}

// heartbeat releases the locks and volumes that a node no longer needs, and hands it garbage to discard if
// it asks for some.
func (s *State) heartbeat(session files.Session, r *filespb.NodeHeartbeat, reply *filespb.Reply) {
	for _, discarded := range r.GetDiscarded() {
		s.delete(spanIn(discarded).discardKey())
	}
	for _, abandoned := range r.GetAbandoned() {
		if s.owns(session, files.VolumeNumber(abandoned.GetVolume())) {
			s.abandon(spanIn(abandoned))
		}
	}
	s.releaseUnlisted(session, r)
	if !r.GetWantsGarbage() {
		return
	}
	for _, listed := range r.GetVolumes() {
		number := files.VolumeNumber(listed)
		if len(reply.Ranges) == 0 && s.owns(session, number) {
			reply.Ranges = s.Discards(number)
		}
	}
}

// releaseUnlisted releases the locks and volumes that a session had at the heartbeat's clock, and no longer lists.
// Anything granted after that clock is kept, because the reply that grants it may still be in flight.
func (s *State) releaseUnlisted(session files.Session, r *filespb.NodeHeartbeat) {
	seen := files.Clock(r.GetSeen())
	for _, file := range unlisted[files.Inode](&s.View, lockPrefix(session), r.GetLocks(), seen) {
		s.unlock(session, file)
	}
	for _, number := range unlisted[files.VolumeNumber](&s.View, grantPrefix(session), r.GetVolumes(), seen) {
		s.releaseVolume(session, number)
	}
}

// unlisted scans the lock rows or grant rows with a prefix. It returns the inodes or volumes that were
// acquired at or before the clock seen, and are not in list.
func unlisted[T files.Inode | files.VolumeNumber](v *View, prefix string, list []uint64, seen files.Clock) (found []T) {
	listed := make(map[T]bool, len(list))
	for _, number := range list {
		listed[T(number)] = true
	}
	for key, value := range v.tree.From(prefix, "") {
		holding := holdingOf[T](key)
		if clockOf(value) <= seen && !listed[holding] {
			found = append(found, holding)
		}
	}
	return found
}
