package server

import (
	"context"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/names"
)

// unleasedFor is how long no lease is granted after a change of a directory, so that removing a tree waits only once.
const unleasedFor = time.Second

// emptyFor is how long a cache keeps an empty directory at least.
const emptyFor = time.Hour

// directoryLeases lets nodes resolve the directories of a path without a call. A request that moves or removes a
// directory, or changes who may use it, waits until all leases have ended. It is guarded by Server.mu.
type directoryLeases struct {
	changed    files.Clock // the clock after the last such request
	until      time.Time   // when the last lease ends
	quietUntil time.Time   // no lease is granted before this time

	holder      files.Session // of the last lease
	othersUntil time.Time     // when the last lease of any other session ends
}

// heldByOthers reports whether any session but one may have a lease.
func (l *directoryLeases) heldByOthers(session files.Session, now time.Time) bool {
	if session == l.holder {
		return now.Before(l.othersUntil)
	}
	return now.Before(l.until)
}

// leaseDirectories returns what a reply says about the lease. It must precede the request's reading of the state.
func (s *Server) leaseDirectories(session files.Session) (token uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, l := s.cfg.RT.Now(), &s.directories
	changeInFlight := s.durable.Load().Clock() < l.changed
	if now.Before(l.quietUntil) || changeInFlight {
		return 0
	}
	if session != l.holder {
		l.holder, l.othersUntil = session, l.until
	}
	l.until = now.Add(files.DirectoryLease)
	return uint64(l.changed) + 1
}

// changeDirectoriesFor is changeDirectories for a request. A node that shares locks ignores its cached attributes during its own
// SetAttr, so that request need not wait for the node's lease. Nodes of release 0.3.0 share no locks, and keep using them.
func (s *Server) changeDirectoriesFor(ctx context.Context, r *filespb.Request, change func()) error {
	session := files.Session(r.Session)
	guardsItself := r.GetSetAttr() != nil && s.state.SharesLocks(session)
	if !guardsItself || s.directories.heldByOthers(session, s.cfg.RT.Now()) {
		return s.changeDirectories(ctx, change)
	}
	change()
	s.directories.changed = s.state.Clock()
	return nil
}

// changeDirectories runs a change of directories once no node has a lease. The caller holds mu, which it releases while it waits.
func (s *Server) changeDirectories(ctx context.Context, change func()) error {
	l := &s.directories
	for {
		now := s.cfg.RT.Now()
		l.quietUntil = now.Add(unleasedFor)
		wait := l.until.Sub(now)
		if wait <= 0 {
			change()
			l.changed = s.state.Clock()
			return nil
		}
		s.mu.Unlock()
		err := s.cfg.RT.Sleep(ctx, wait)
		s.mu.Lock()
		if err != nil {
			return err
		}
	}
}

// evictDirectories returns a task that keeps a cache's empty directories from taking the room of its files.
func (s *Server) evictDirectories() func() {
	var next string
	return func() {
		view, now := s.durable.Load(), s.cfg.RT.Now()
		if !view.Cache || view.Names() < files.MaxNames/2 {
			return
		}
		var list []*filespb.Remove
		list, next = view.EmptyDirectories(next, now.Add(-emptyFor).UnixNano())
		if len(list) > 0 {
			s.update(func(state *names.State) {
				_ = s.changeDirectories(s.ctx, func() { state.EvictDirectories(list, now.UnixNano()) }) // it fails only when the server ends
			})
		}
	}
}
