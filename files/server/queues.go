package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/files"
	"strake/files/locks"
	"strake/internal/task"
)

// The queues are only in memory. A waiter keeps its place by asking again, so a new name server soon learns
// of all waiters, though in another order. Safety does not depend on the queues: they only make the waiting
// fair and short.
const (
	// pollTime is the longest that a call waits, and half the time that a node allows for it.
	pollTime = time.Second
	// retryInterval is how often a waiting call retries without being woken, and repeats its recall of the
	// holder's lock.
	retryInterval = 100 * time.Millisecond
	// absentAfter is how long a waiter that has stopped polling still blocks the waiters behind it. It may
	// have been interrupted or killed.
	absentAfter = 250 * time.Millisecond
	// forgetAfter is how long such a waiter keeps its place, and how long a file counts as shared after two
	// nodes have wanted its locks.
	forgetAfter = 3 * time.Second
)

// queue holds the waiters for the locks of one file. It is guarded by Server.mu.
type queue struct {
	waiters []*waiter // in the order of their arrival
	polls   []*poll   // the calls in progress

	usedAt      time.Time     // when a call last used the queue
	lastSession files.Session // the last session that has asked for an advisory lock
	sharedAt    time.Time     // when two sessions last competed; no delegation is granted for forgetAfter from then
}

// waiter is a place in a queue. It outlasts the calls that ask for its lock.
type waiter struct {
	locks.Lock
	since, askedAt time.Time
}

// poll is a call that waits. The task that frees a lock tries the polls of its file at once, so that a handover
// reaches the log in one batch with the commit before it.
type poll struct {
	wanted locks.Lock
	queued bool // the call has a place in the queue for an advisory lock
	try    func(q *queue, now time.Time) (over bool)
	over   chan struct{}
}

// queueOf returns the queue of a file. The caller holds mu.
func (s *Server) queueOf(file files.Inode) *queue {
	q := s.queues[file]
	if q == nil {
		q = &queue{}
		s.queues[file] = q
	}
	q.usedAt = s.cfg.RT.Now()
	return q
}

// join returns the place of a lock in the queue, and first appends the lock if it is not queued yet.
func (q *queue) join(wanted locks.Lock, now time.Time) *waiter {
	i := slices.IndexFunc(q.waiters, func(w *waiter) bool { return w.Lock == wanted })
	if i < 0 {
		i = len(q.waiters)
		q.waiters = append(q.waiters, &waiter{Lock: wanted, since: now})
	}
	q.waiters[i].askedAt = now
	return q.waiters[i]
}

func (q *queue) leave(granted locks.Lock) {
	q.waiters = slices.DeleteFunc(q.waiters, func(w *waiter) bool { return w.Lock == granted })
}

func (w *waiter) present(now time.Time) bool { return now.Sub(w.askedAt) <= absentAfter }

// ahead returns an earlier waiter whose lock conflicts with a wanted one, or nil.
func (q *queue) ahead(wanted locks.Lock, now time.Time) *waiter {
	for _, w := range q.waiters {
		if w.Lock == wanted {
			break
		}
		if w.present(now) && w.Conflicts(wanted) {
			return w
		}
	}
	return nil
}

// poll tries a call until the call reports that it is over, or for pollTime. The call runs under mu.
func (s *Server) poll(ctx context.Context, file files.Inode, p *poll) error {
	rt := s.cfg.RT
	deadline := rt.Now().Add(pollTime)
	p.over = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queueOf(file)
	q.polls = append(q.polls, p)
	defer q.remove(p)
	for slices.Contains(q.polls, p) {
		if err := s.ended(ctx); err != nil {
			return err
		}
		now := rt.Now()
		q.run(p, now)
		s.wakeWaiters()
		if !slices.Contains(q.polls, p) || !now.Before(deadline) {
			break
		}
		s.awaitRetry(ctx, p)
	}
	return nil
}

// awaitRetry releases mu until a poll is over or should be tried again. It reacquires mu even if the
// simulator kills the task.
func (s *Server) awaitRetry(ctx context.Context, p *poll) {
	s.mu.Unlock()
	defer s.mu.Lock()
	task.WaitFor(ctx, s.cfg.RT, p.over, retryInterval)
}

func (q *queue) run(p *poll, now time.Time) {
	q.usedAt = now
	if p.try(q, now) {
		q.remove(p)
		close(p.over)
	}
}

func (q *queue) remove(p *poll) {
	q.polls = slices.DeleteFunc(q.polls, func(other *poll) bool { return other == p })
}

// wakeWaiters tries the polls of the files whose locks have changed. The caller holds mu.
func (s *Server) wakeWaiters() {
	for changed := s.state.TakeRelocked(); len(changed) > 0; changed = s.state.TakeRelocked() {
		for _, file := range changed {
			q := s.queues[file]
			if q == nil {
				continue
			}
			now := s.cfg.RT.Now()
			for _, p := range slices.Clone(q.polls) {
				q.run(p, now)
			}
		}
	}
}

// forgetWaiters drops the waiters that have stopped asking, and the queues that are no longer used. The caller holds mu.
func (s *Server) forgetWaiters(now time.Time) {
	maps.DeleteFunc(s.queues, func(_ files.Inode, q *queue) bool {
		q.waiters = slices.DeleteFunc(q.waiters, func(w *waiter) bool { return now.Sub(w.askedAt) > forgetAfter })
		return len(q.polls) == 0 && now.Sub(q.usedAt) > forgetAfter
	})
}
