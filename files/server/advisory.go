package server

import (
	"context"
	"maps"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/locks"
	"strake/proto/filespb"
)

// skipQueueAfter is how long a request that conflicts with no held lock queues behind an earlier waiter before
// it skips the queue. On a local file system it would not wait at all, so the lock holders may themselves
// be waiting for the requesting program.
const skipQueueAfter = 10 * time.Second

// lockCall is an AwaitLock in progress. Its methods run under Server.mu.
type lockCall struct {
	*Server
	file   files.Inode
	wanted locks.Lock
	mode   filespb.AwaitLock_Mode
	began  time.Time
	tried  bool
	reply  *filespb.Reply // the answer as of the last try
}

// awaitLock tells a node whether it may take an advisory lock.
func (s *Server) awaitLock(ctx context.Context, session files.Session, r *filespb.AwaitLock) (*filespb.Reply, error) {
	c := &lockCall{Server: s, file: files.Inode(r.Inode), wanted: locks.Of(r.Lock).In(session), mode: r.Mode, began: s.cfg.RT.Now()}
	if !c.wanted.Advisory() {
		return &filespb.Reply{Errno: uint32(syscall.EINVAL)}, nil
	}
	err := s.poll(ctx, c.file, &poll{wanted: c.wanted, queued: c.waits(), try: c.try})
	return c.reply, err
}

func (c *lockCall) waits() bool { return c.mode == filespb.AwaitLock_WAIT }

func (c *lockCall) try(q *queue, now time.Time) (over bool) {
	if _, open := c.state.Owner(c.wanted.Session); !open {
		c.reply = &filespb.Reply{Expired: true}
		return true
	}
	first := !c.tried
	c.tried = true
	q.noteInterest(c.wanted.Session, now)
	since := c.began
	if c.waits() {
		since = q.join(c.wanted, now).since
	}
	conflict, errno := c.blockingLock(q, now.Sub(since), now)
	if errno != 0 && c.waits() {
		errno = syscall.EBUSY
		if first && c.deadlocks() {
			q.leave(c.wanted)
			errno = syscall.EDEADLK
		}
	}
	c.reply = &filespb.Reply{Errno: uint32(errno)}
	if errno != 0 {
		c.reply.Conflict = conflict.Message()
		c.reply.Holder = c.holder(conflict.Session, c.file)
	}
	return errno != syscall.EBUSY
}

// noteInterest records that a session has asked for an advisory lock.
func (q *queue) noteInterest(session files.Session, now time.Time) {
	if q.lastSession != 0 && q.lastSession != session {
		q.sharedAt = now
	}
	q.lastSession = session
}

// blockingLock returns the lock that blocks the call: with EAGAIN if the conflict is certain, and with
// EBUSY if it may end in a moment. After EBUSY, even a program that does not wait for locks must ask again.
func (c *lockCall) blockingLock(q *queue, waited time.Duration, now time.Time) (locks.Lock, syscall.Errno) {
	if held, found := c.state.Conflict(c.file, c.wanted); found {
		if held.Kind == locks.Delegation {
			c.recallDelegation(c.file, held.Session)
		}
		mayEndSoon := held.Kind == locks.Delegation || held.Closing
		if mayEndSoon && !c.isUnresponsive(held.Session) {
			return held, syscall.EBUSY
		}
		return held, syscall.EAGAIN
	}
	earlier := q.ahead(c.wanted, now)
	if earlier == nil {
		return locks.Lock{}, 0
	}
	skipsQueue := c.mode == filespb.AwaitLock_TEST || waited > skipQueueAfter || c.holdsAnother()
	switch {
	case skipsQueue:
		return locks.Lock{}, 0
	case waited <= absentAfter: // That waiter may have stopped waiting.
		return earlier.Lock, syscall.EBUSY
	}
	return earlier.Lock, syscall.EAGAIN
}

// holdsAnother reports whether the program has a lock on the file already. The waiters may be waiting for that one, so
// it must not wait for them.
func (c *lockCall) holdsAnother() bool {
	for held := range c.state.Locks(c.file) {
		if held.SameOwner(c.wanted) || held.SameProcess(c.wanted) {
			return true
		}
	}
	return false
}

// deadlocks reports whether the call waits, through other owners that wait, for a lock of its own owner. As on Linux,
// only the locks of fcntl are looked at.
func (c *lockCall) deadlocks() bool {
	type wait struct {
		file   files.Inode
		wanted locks.Lock
	}
	type owner struct {
		session files.Session
		number  uint64
	}
	if c.wanted.Kind != locks.Range {
		return false
	}
	waiting := map[owner][]wait{}
	for file, q := range c.queues {
		for _, p := range q.polls {
			if o := (owner{p.wanted.Session, p.wanted.Owner}); p.queued && p.wanted.Kind == locks.Range {
				waiting[o] = append(waiting[o], wait{file, p.wanted})
			}
		}
	}
	for next := []wait{{c.file, c.wanted}}; len(next) > 0; next = next[1:] {
		for held := range c.state.Locks(next[0].file) {
			if held.Closing || !held.Conflicts(next[0].wanted) {
				continue
			}
			if held.SameOwner(c.wanted) {
				return true
			}
			o := owner{held.Session, held.Owner}
			next = append(next, waiting[o]...)
			delete(waiting, o)
		}
	}
	return false
}

// recallDelegation asks a node to store the locks that it has granted on a file, in place of its delegation. The caller holds mu.
func (s *Server) recallDelegation(file files.Inode, holder files.Session) {
	s.queueOf(file).sharedAt = s.cfg.RT.Now()
	s.ask(holder, &filespb.Wanted{Inode: uint64(file), Claim: true})
}

// setLocks applies a SetLocks. It grants a delegation only on a file whose locks no other node has
// requested recently, and that no program waits for. The caller holds mu.
func (s *Server) setLocks(r *filespb.Request, now time.Time) *filespb.Reply {
	set := r.GetSetLocks()
	q := s.queues[files.Inode(set.Inode)]
	if q == nil {
		return s.state.Change(r, now.UnixNano())
	}
	added := locks.Of(set.Added).In(files.Session(r.Session))
	othersWait := slices.ContainsFunc(q.waiters, func(w *waiter) bool { return w.Lock != added && w.Kind != locks.Write })
	if othersWait || now.Sub(q.sharedAt) <= forgetAfter {
		withoutDelegation := &filespb.SetLocks{Inode: set.Inode, Locks: set.Locks, Added: set.Added}
		r = &filespb.Request{Session: r.Session, Slot: r.Slot, Number: r.Number, Op: &filespb.Request_SetLocks{SetLocks: withoutDelegation}}
	}
	reply := s.state.Change(r, now.UnixNano())
	if reply.Errno == 0 {
		q.leave(added)
	}
	return reply
}

// maxLocksListed bounds the holders and waiters in a list of locks, so that it fits into a reply.
const maxLocksListed = 20_000

// listLocks returns the locks with their nodes. It first recalls all delegations, and waits briefly for
// their nodes to store their locks.
func (s *Server) listLocks(ctx context.Context) (*filespb.Reply, error) {
	for waited := time.Duration(0); s.recallAllDelegations() && waited < pollTime; waited += retryInterval {
		if err := s.cfg.RT.Sleep(ctx, retryInterval); err != nil {
			return nil, err
		}
	}
	reply := s.lockedFiles()
	nodes, err := s.listNodes(ctx, 0)
	if err != nil {
		return nil, err
	}
	reply.Nodes = nodes.Nodes
	s.durable.Load().AddPaths(reply.LockedFiles)
	return reply, nil
}

// recallAllDelegations recalls the delegations of all responsive nodes, and reports whether there were any.
func (s *Server) recallAllDelegations() (some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, file := range s.state.LockedFiles() {
		for l := range s.state.Locks(file) {
			if l.Kind == locks.Delegation && !s.isUnresponsive(l.Session) {
				s.recallDelegation(file, l.Session)
				some = true
			}
			break // A delegation is the only lock of its file.
		}
	}
	return some
}

// lockedFiles lists the files that have advisory locks or waiters. A write lock is listed only if it blocks
// a waiter.
func (s *Server) lockedFiles() *filespb.Reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	candidates := slices.AppendSeq(s.state.LockedFiles(), maps.Keys(s.queues))
	slices.Sort(candidates)
	reply, listed := &filespb.Reply{}, 0
	for _, file := range slices.Compact(candidates) {
		out := s.lockedFile(file)
		count := len(out.Holders) + len(out.Waiters)
		if listed > 0 && listed+count > maxLocksListed {
			reply.More = true
			break
		}
		if count > 0 {
			reply.LockedFiles = append(reply.LockedFiles, out)
			listed += count
		}
	}
	return reply
}

// lockedFile describes the locks of one file. The caller holds mu.
func (s *Server) lockedFile(file files.Inode) *filespb.LockedFile {
	out := &filespb.LockedFile{Inode: uint64(file)}
	for l := range s.state.Locks(file) {
		out.Holders = append(out.Holders, l.Message())
	}
	q, writer := s.queues[file], s.state.Writer(file)
	if q == nil {
		return out
	}
	writerBlocks := false
	for _, w := range q.waiters {
		if w.present(s.cfg.RT.Now()) {
			out.Waiters = append(out.Waiters, w.Message())
			writerBlocks = writerBlocks || w.Kind == locks.Write || !s.state.SharesLocks(writer)
		}
	}
	if writer != 0 && writerBlocks {
		out.Holders = append(out.Holders, locks.Whole(locks.Write, 0, true).In(writer).Message())
	}
	return out
}
