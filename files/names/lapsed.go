package names

import (
	"slices"
	"strings"

	"strake/files"
	"strake/files/locks"
)

// The advisory locks of an expired session are lapsed: their node may reclaim them if nothing has
// conflicted with them since (invariant F13 of package files). Their rows stay in the index as proof of
// that, so that a later name server can grant the reclaim too. They block no other lock, and a transaction
// that invalidates a lapsed lock also removes it from its row.
//
// Releases 0.4.0 and 0.5.0 remove the locks of all ended sessions before they serve, so they leave no stale
// proof. Release 0.3.0 does not, so no rows stay in a file system that it could still serve.

// lapsedMark is the value of an expired session's sharerKey row. Release 0.3.0 leaves that row behind with
// an empty value.
const lapsedMark = "\x01"

func (v *View) hasLapsed(session files.Session) bool {
	value, _ := v.tree.Get(sharerKey(session))
	return value == lapsedMark
}

func (v *View) keepsLapsedRows() bool { return v.AllowedFormat >= files.LinksFormat }

// markLapsed keeps a session's lock rows in the index after the session ends. It must be called before
// endSession.
func (s *State) markLapsed(session files.Session) {
	rows := s.rows(sessionLocksPrefix(session), "", all)
	if len(rows) == 0 || !s.keepsLapsedRows() {
		return
	}
	s.put(sharerKey(session), lapsedMark)
	for _, row := range rows {
		s.relocked = append(s.relocked, holdingOf[files.Inode](row.Key))
	}
}

// LoadLapsedLocks takes over the proofs that earlier name servers have left, at a time in Unix nanoseconds.
// It removes the locks of all other ended sessions.
func (s *State) LoadLapsedLocks(now int64) {
	s.now = now
	s.do(func() {
		for _, session := range s.endedSharers() {
			hasLocks := len(s.rows(sessionLocksPrefix(session), "", 1)) > 0
			if hasLocks && s.hasLapsed(session) && s.keepsLapsedRows() {
				s.noteLapse(session)
			} else {
				s.dropLocks(session)
			}
		}
	})
}

// dropEndedLocks removes the locks of all ended sessions. A state that was rolled back needs this, because it
// may have lost the events that invalidated those locks.
func (s *State) dropEndedLocks() {
	for _, session := range s.endedSharers() {
		s.dropLocks(session)
	}
}

func (v *View) endedSharers() (list []files.Session) {
	for key := range v.tree.From(sharers, "") {
		if _, open := v.Owner(sessionOf(key)); !open {
			list = append(list, sessionOf(key))
		}
	}
	return list
}

// noteGrant records that an open session has got a lock or a delegation.
func (s *State) noteGrant(file files.Inode, l locks.Lock) {
	s.lapsed.Granted(file, l)
	s.invalidateLapsed(file, l.Conflicts)
}

// noteWriter records that an open session has got a file's write lock.
func (s *State) noteWriter(file files.Inode) {
	s.lapsed.Written(file)
	s.invalidateLapsed(file, anyLock)
}

func anyLock(locks.Lock) bool { return true }

// invalidateLapsedOnChange invalidates the lapsed locks on the files that a transaction has changed. It is the
// last step of each transaction.
func (s *State) invalidateLapsedOnChange() {
	if s.lapsed.Empty() {
		return
	}
	for _, before := range s.undo { // The loop does not reach the entries that it adds.
		if before.Deleted || !strings.HasPrefix(before.Key, inodes) {
			continue
		}
		if in := inodeOf(before.Key, before.Value); in.state() != s.stateOf(in.number) {
			s.invalidateLapsed(in.number, anyLock)
		}
	}
}

// invalidateLapsed removes from the index those lapsed locks on a file for which affects is true.
func (s *State) invalidateLapsed(file files.Inode, affects func(locks.Lock) bool) {
	if s.lapsed.Empty() {
		return
	}
	for _, row := range s.rows(fileLocksPrefix(file), "", all) {
		session := lockerOf(row.Key)
		if !s.hasLapsed(session) {
			continue
		}
		if held := s.locksOf(file, session); slices.ContainsFunc(held, affects) {
			s.putLocks(file, session, slices.DeleteFunc(held, affects))
		}
	}
}
