package server

import (
	"context"
	"maps"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/locks"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// awaitWriteLease gives a node a file's write lease, in the order of the requests. If that takes longer than pollTime, it answers EBUSY.
func (s *Server) awaitWriteLease(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, err error) {
	file, session := files.Inode(r.GetOpen().Inode), files.Session(r.Session)
	wanted := locks.Whole(locks.Write, 0, true).In(session)
	try := func(q *queue, now time.Time) bool {
		q.join(wanted, now)
		writer := s.state.Writer(file)
		if q.ahead(wanted, now) != nil && writer != session {
			reply = &filespb.Reply{Errno: uint32(syscall.EBUSY), Holder: s.holder(writer, file)}
			return false
		}
		reply = s.state.Change(r, now.UnixNano())
		if reply.Holder != nil {
			s.askHolder(file, reply.Holder)
			return false
		}
		q.leave(wanted)
		return true
	}
	err = s.poll(ctx, file, &poll{wanted: wanted, try: try})
	return reply, err
}

// awaitEarlierWrites recalls a file's write lease if its holder's commit could undo a change of attributes, and waits
// until that node has committed. The clocks of two machines could not tell which change came later. If the wait takes
// longer than pollTime, the error makes the node ask again.
func (s *Server) awaitEarlierWrites(ctx context.Context, session files.Session, r *filespb.SetAttr) error {
	s.mu.Lock()
	first := s.state.Overtaken(session, r)
	s.mu.Unlock()
	if first == nil {
		return nil
	}
	file, committed := files.Inode(r.Inode), false
	try := func(*queue, time.Time) bool {
		holder := s.state.Overtaken(session, r)
		committed = holder == nil || holder.Since != first.Since // A later holder has written after the call began.
		if !committed {
			s.askHolder(file, holder)
		}
		return committed
	}
	if err := s.poll(ctx, file, &poll{try: try}); err != nil || committed {
		return err
	}
	return errs.New(errs.Unavailable, "", "%s has yet to commit its writes to inode %d", first.Owner, file)
}

// holder describes a session that has a lock on a file, or returns nil for the session 0. The caller holds mu.
func (s *Server) holder(session files.Session, file files.Inode) *filespb.LockHolder {
	if session == 0 {
		return nil
	}
	holder := s.state.Holder(session, file)
	holder.Silent = s.isUnresponsive(session)
	return holder
}

// askHolder completes the holder in a refusal of the write lock, and asks that node to release the
// conflicting lock. The caller holds mu.
func (s *Server) askHolder(file files.Inode, holder *filespb.LockHolder) {
	session := files.Session(holder.Session)
	holder.Silent = s.isUnresponsive(session)
	switch {
	case holder.TakesTurns:
		s.ask(session, &filespb.Wanted{Inode: uint64(file), Since: holder.Since})
	case s.state.Writer(file) != session:
		s.recallDelegation(file, session)
	}
}

// ask tells a node, through its next Watch, that another node wants one of its locks. The caller holds mu.
func (s *Server) ask(id files.Session, wanted *filespb.Wanted) {
	node := s.sessions[id]
	if node == nil {
		return
	}
	list := node.wantedFiles
	if wanted.Claim {
		list = node.wantedDelegations
	}
	list[wanted.Inode] = wanted
	task.Notify(node.asked)
}

// watch is the long poll that returns the recalls for a node. A lost reply costs only retryInterval, or the
// rest of a lease on names.
func (s *Server) watch(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	s.mu.Lock()
	s.noteDropped(r, s.cfg.RT.LeaseNow())
	node := s.sessions[files.Session(r.Session)]
	// A node that does not confirm revocations would ask again at once.
	hasRecall := s.recalled(r) != nil || r.Cache.GetConfirmed() != nil && s.revoked(r) != nil
	s.mu.Unlock()
	if node == nil { // The node learns from its next heartbeat that its session has ended.
		return &filespb.Reply{}, s.cfg.RT.Sleep(ctx, retryInterval)
	}
	if !hasRecall {
		task.WaitFor(ctx, s.cfg.RT, node.asked, pollTime)
	}
	if err := s.ended(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	reply := &filespb.Reply{Recalled: s.recalled(r), Lease: s.revoked(r)}
	for _, list := range []map[uint64]*filespb.Wanted{node.wantedFiles, node.wantedDelegations} {
		for _, file := range slices.Sorted(maps.Keys(list)) {
			reply.Wanted = append(reply.Wanted, list[file])
		}
		clear(list)
	}
	return reply, nil
}
