package server

import (
	"context"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/dirlease"
	"strake/internal/files/filespb"
	"strake/internal/files/names"
)

// emptyFor is how long a cache keeps an empty directory at least.
const emptyFor = time.Hour

// leaseDirectories returns what the reply to a request says about the node's lease on directories.
func (s *Server) leaseDirectories(r *filespb.Request, reply *filespb.Reply) (token uint64) {
	described := dirlease.Reply{To: files.Session(r.Session), Clock: files.Clock(reply.Clock)}
	nodeKeepsIt := r.GetLookup() != nil || r.GetGetAttr().GetInode() == files.RootInode
	if nodeKeepsIt && reply.Attr.GetMode()&syscall.S_IFMT == syscall.S_IFDIR {
		described.Directory = files.Inode(reply.Attr.Inode)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions[described.To] == nil {
		return 0
	}
	return s.directories.Grant(described, s.durable.Load().Clock(), s.cfg.RT.Now())
}

// changeOf describes what a request would do to directories now. A node that shares locks ignores its
// cached attributes during its own SetAttr. Nodes of release 0.3.0 share no locks, and keep using them.
// The caller holds mu.
func (s *Server) changeOf(r *filespb.Request) dirlease.Change {
	session := files.Session(r.Session)
	return dirlease.Change{
		Directories:  s.state.ChangedDirectories(r),
		Moves:        r.GetRename() != nil,
		By:           session,
		GuardsItself: r.GetSetAttr() != nil && s.state.SharesLocks(session),
	}
}

// changeAfterLeases applies a change once no node can use the directories that it affects. Those may be
// others after each wait. The caller holds mu, which it releases while it waits.
func (s *Server) changeAfterLeases(ctx context.Context, describe func() dirlease.Change, apply func()) error {
	for {
		change := describe()
		if len(change.Directories) == 0 {
			apply()
			return nil
		}
		now := s.cfg.RT.Now()
		wait := s.directories.Prepare(change, now)
		if wait == 0 {
			apply()
			s.directories.Record(change, s.state.Clock(), now)
			return nil
		}
		if err := s.sleepUnlocked(ctx, wait); err != nil {
			return err
		}
	}
}

// sleepUnlocked releases mu for some time. It also takes mu back if the simulator kills the task.
func (s *Server) sleepUnlocked(ctx context.Context, d time.Duration) error {
	s.mu.Unlock()
	defer s.mu.Lock()
	return s.cfg.RT.Sleep(ctx, d)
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
		describe := func() (all dirlease.Change) {
			for _, r := range list {
				all.Directories = append(all.Directories, s.state.ChangedDirectories(&filespb.Request{Op: &filespb.Request_Remove{Remove: r}})...)
			}
			return all
		}
		if len(list) > 0 {
			s.update(func(state *names.State) {
				_ = s.changeAfterLeases(s.ctx, describe, func() { state.EvictDirectories(list, now.UnixNano()) }) // it fails only when the server ends
			})
		}
	}
}
