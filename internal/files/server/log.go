package server

import (
	"cmp"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/files/names"
)

// spaceDelay is the time between attempts to write to an index volume that has no space.
const spaceDelay = time.Second

// rewriteDelay is the time between checkpoints that replace a damaged index. The cell needs some of it to drop the old one.
const rewriteDelay = time.Minute

const defaultCheckpointBytes = 32 << 20

// writeLog writes the changes in batches: each has those that arrived while the last was written.
func (s *Server) writeLog() {
	var checkpointing atomic.Bool
	var rewrittenAt time.Time
	checkpoint := func(leastLog uint64) {
		view, at, now := s.durable.Load(), s.journal.End(), s.cfg.RT.Now()
		rewrite := s.lastReply().RewriteIndex && now.Sub(rewrittenAt) >= rewriteDelay
		if (rewrite || s.journal.Due(view.Tree(), leastLog)) && checkpointing.CompareAndSwap(false, true) {
			if rewrite {
				rewrittenAt = now
			}
			s.tasks.Go(func() {
				defer checkpointing.Store(false)
				s.mayRetry(s.journal.Checkpoint(s.ctx, view.Tree(), at))
			})
		}
	}
	for s.cfg.RT.Wait(s.ctx, s.wakeLog) == nil {
		entries, view, done := s.takeBatch()
		for len(entries) > 0 {
			began := s.cfg.RT.Now()
			err := s.journal.Append(s.ctx, view.Clock(), entries)
			if err == nil {
				s.extendLease(began)
				break
			}
			if checkpoint(0); !s.mayRetry(err) {
				return
			}
		}
		s.durable.Store(view)
		s.mu.Lock()
		s.flushing, s.problem = nil, ""
		s.mu.Unlock()
		close(done)
		checkpoint(cmp.Or(s.cfg.CheckpointBytes, defaultCheckpointBytes))
	}
}

func (s *Server) takeBatch() (entries []byte, after *names.View, done chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, after = s.state.Take()
	s.flushing, s.next = s.next, make(chan struct{})
	return entries, after, s.flushing
}

// mayRetry handles the result of a write to the index volume. It waits after a lack of space, and ends the
// server after any other error, because the state is then ahead of the log for good.
func (s *Server) mayRetry(err error) bool {
	switch errs.KindOf(err) {
	case errs.OK:
		return false
	case errs.NoSpace:
		s.setProblem(errs.Wrap(err, "write the index"))
		return s.cfg.RT.Sleep(s.ctx, spaceDelay) == nil
	}
	s.stop(errs.Wrap(err, "write the index"))
	return false
}
