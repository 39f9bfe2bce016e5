package server

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/namelease"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/plantedbug"
	"strake/internal/task"
	"strake/proto/filespb"
)

// maxPending is how many bytes may wait for the log before changes are refused.
const maxPending = 64 << 20

// Call answers a node's request.
func (s *Server) Call(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	if err := s.serving(ctx); err != nil {
		return nil, err
	}
	if err := checkFeatures(r, s.durable.Load().Features()); err != nil {
		return nil, err
	}
	switch {
	case r.GetListDirectoryQuotas() != nil:
		return s.listDirectoryQuotas(ctx)
	case r.GetListNodes() != nil:
		return s.listNodes(ctx, maxPathsListed)
	case r.GetListLocks() != nil:
		return s.listLocks(ctx)
	case r.GetGetChanges() != nil:
		return s.changes(ctx, files.Session(r.Session), files.Clock(r.GetGetChanges().After))
	case identity.FromContext(ctx).ReadOnly && !s.admitReadOnly(r):
		return &filespb.Reply{Errno: uint32(syscall.EROFS)}, nil
	case r.GetWatch() != nil:
		return s.watch(ctx, r)
	}
	reply, err := s.answer(ctx, r)
	if err != nil {
		return nil, err
	}
	s.complete(r, reply)
	s.raiseVersions(reply)
	return reply, nil
}

// complete adds the parts of a reply that need mu: the name lease and the space usage.
func (s *Server) complete(r *filespb.Request, reply *filespb.Reply) {
	directories := s.proposeDirectories(r, reply)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease(r, reply, directories)
	s.addSpace(files.Session(r.Session), reply)
	s.addDirectoryBalance(r, reply)
	reply.Format = max(files.FirstFormat, s.settings.AllowedFormat)
	reply.Nameless = append(reply.Nameless, s.namelessIn(r.GetHeartbeat())...)
}

// changes answers a GetChanges. It lists only what is durable, and so what a lookup would find.
func (s *Server) changes(ctx context.Context, session files.Session, after files.Clock) (*filespb.Reply, error) {
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	until := s.durable.Load().Clock()
	return &filespb.Reply{Clock: uint64(until), Changes: s.state.Feed.Between(after, until, session)}, nil
}

// serving waits until the index is loaded. It fails if loading has failed, or if the server has ended.
func (s *Server) serving(ctx context.Context) error {
	if s.durable.Load() == nil {
		if err := s.wait(ctx, s.ready); err != nil {
			return err
		}
		if s.loadErr != nil {
			return s.loadErr
		}
	}
	return s.ended(ctx)
}

// raiseVersions raises the file versions in a reply to at least s.rewind, if the index was rolled back by a
// metadata restore or an accepted loss. A node may have a file open at a version that the rollback has
// undone, and would ignore a lower one as outdated.
func (s *Server) raiseVersions(reply *filespb.Reply) {
	if s.rewind == 0 {
		return
	}
	raise := func(a *filespb.Attr) {
		if a != nil {
			a.Version = max(a.Version, s.rewind)
		}
	}
	raise(reply.Attr)
	for _, e := range reply.Entries {
		raise(e.Attr)
	}
	for _, a := range reply.Lease.GetDirectories() {
		raise(a)
	}
}

// answer serves a read from the durable state. A read from an unknown session is handled like a change,
// which reports the session as expired once its expiry is durable.
func (s *Server) answer(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	if names.Reads(r) {
		if err := s.confirm(ctx); err != nil {
			return nil, err
		}
		if reply := s.read(r); reply != nil {
			return reply, nil
		}
	}
	return s.answerChange(ctx, r)
}

// answerChange applies a request, and replies once all that the reply could reveal is durable (invariant F4
// of package files).
func (s *Server) answerChange(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	if err := s.confirmFormat(ctx, names.FormatFor(r)); err != nil {
		return nil, err
	}
	reply, flushed, err := s.changeOrWait(ctx, r)
	if err != nil {
		return nil, err
	}
	if !plantedbug.Is(plantedbug.ReplyBeforeLog) {
		if err := s.waitUntilDurable(ctx, flushed); err != nil {
			return nil, err
		}
	}
	// A request that has written nothing has not proved that the server still holds its lease.
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	if r.GetGrant() != nil && len(reply.Ranges) > 0 {
		if err := s.setDataVolume(ctx, files.VolumeNumber(reply.Ranges[0].Volume), true); err != nil {
			return nil, err
		}
	}
	return s.durable.Load().Describe(reply), nil
}

// confirmFormat asks the leader before a request is refused for its format, because the format may just
// have been allowed.
func (s *Server) confirmFormat(ctx context.Context, version uint32) error {
	if version <= s.durable.Load().Format() || version <= s.lastReply().GetFormat() {
		return nil
	}
	if _, err := s.report(ctx, 0); err != nil {
		return errs.New(errs.Unavailable, "", "the name server cannot reach the metadata leader: %v", err)
	}
	return nil
}

// changeOrWait applies a request, first waiting for other nodes' locks if the request allows that. The
// caller must wait for flushed before it replies.
func (s *Server) changeOrWait(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, flushed <-chan struct{}, err error) {
	session := files.Session(r.Session)
	switch {
	case r.GetGetBalances() != nil:
		reply, err = s.getBalances(ctx, r.GetGetBalances().Accounts)
	case r.GetAwaitLock() != nil:
		reply, err = s.awaitLock(ctx, session, r.GetAwaitLock())
	case r.GetOpen().GetWrite() && s.durable.Load().UsesWriteLeases(session):
		reply, err = s.awaitWriteLease(ctx, r)
	case r.GetSetAttr() != nil:
		if err = s.awaitEarlierWrites(ctx, session, r.GetSetAttr()); err == nil {
			reply, err = s.change(ctx, r)
		}
	default:
		reply, err = s.change(ctx, r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return reply, s.barrier(), err
}

// change applies a request that waits for no lock.
func (s *Server) change(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := files.Session(r.Session)
	if err := checkFeatures(r, s.state.Features()); err != nil {
		return nil, err
	}
	if node := s.sessions[id]; node != nil { // A heartbeat keeps its session alive even if it is refused below.
		node.record(r)
	}
	if err := s.awaitDeclarations(r); err != nil {
		return nil, err
	}
	if s.state.Pending() > maxPending {
		return nil, errs.New(errs.Overloaded, "", "too many changes wait for the index's log")
	}
	apply := func() { reply = s.state.Change(r, s.cfg.RT.Now().UnixNano()) }
	switch {
	case r.GetReportGrowth() != nil:
		reply = s.reportGrowth(id, r.GetReportGrowth())
	case r.GetSetLocks() != nil:
		reply = s.setLocks(r, s.cfg.RT.Now())
	default:
		if err := s.changeAfterLeases(ctx, func() namelease.Change { return s.changeOf(r) }, apply); err != nil {
			return nil, err
		}
	}
	switch {
	case reply.Session != 0: // The node has seen nothing older than its session.
		s.addSession(files.Session(reply.Session), files.Clock(reply.Session))
		s.sessions[files.Session(reply.Session)].record(r)
	case r.GetCloseSession() != nil && reply.Errno == 0:
		delete(s.sessions, id)
		s.forgetLeases(id)
	case reply.Ended != 0:
		delete(s.sessions, files.Session(reply.Ended))
		s.forgetLeases(files.Session(reply.Ended))
	case reply.Holder != nil && r.GetOpen() != nil:
		s.askHolder(files.Inode(r.GetOpen().Inode), reply.Holder)
	case reply.Holder != nil:
		reply.Holder.Silent = s.isUnresponsive(files.Session(reply.Holder.Session))
	case r.GetOpen() != nil && reply.GetAttr().GetInode() > r.GetOpen().Inode:
		// A cache has given the file a new inode; see renumbered.go.
		s.renumbered[files.Inode(r.GetOpen().Inode)] = renumbering{to: files.Inode(reply.Attr.Inode), clock: files.Clock(reply.Attr.Version)}
	}
	s.wakeWaiters()
	return reply, nil
}

// update changes the state for the server's own tasks, and returns the barrier that signals when the change
// is durable.
func (s *Server) update(change func(*names.State)) (flushed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s.state)
	s.wakeWaiters()
	return s.barrier()
}

// barrier returns a channel that is closed when the state is durable, or nil if it is. The caller holds mu.
func (s *Server) barrier() <-chan struct{} {
	if s.state.Pending() == 0 {
		return s.flushing
	}
	task.Notify(s.wakeLog)
	return s.next
}

// waitUntilDurable waits for what barrier has returned.
func (s *Server) waitUntilDurable(ctx context.Context, flushed <-chan struct{}) error {
	if flushed == nil {
		return nil
	}
	return s.wait(ctx, flushed)
}
