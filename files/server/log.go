package server

import (
	"cmp"
	"sync/atomic"
	"time"

	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
)

// spaceDelay is the time between attempts to write to an index volume that has no space.
const spaceDelay = time.Second

// stalledAfter is how long a write of the log may take before the server reports it. It goes on waiting, because only
// the leader knows whether another server would do better.
const stalledAfter = 10 * time.Second

// rewriteDelay is the time between checkpoints that replace a damaged index. The cell needs some time to
// drop the old index data.
const rewriteDelay = time.Minute

// noRoomDelay is the backoff after a checkpoint that did not fit. During it, only the log uses the index's
// remaining space.
const noRoomDelay = 30 * time.Second

// defaultCheckpointBytes is small because only a checkpoint frees the log's space.
const defaultCheckpointBytes = 512 << 10

// logWriter is the task that makes changes durable.
type logWriter struct {
	*Server
	checkpointing atomic.Bool // a checkpoint is being written in the background, or one has just found no room
	rewrittenAt   time.Time   // the start of the last checkpoint that the leader requested
}

// writeLog writes the changes in batches: each batch has the changes that arrived while the previous one
// was being written.
func (s *Server) writeLog() {
	w := &logWriter{Server: s}
	for s.cfg.RT.Wait(s.ctx, s.wakeLog) == nil {
		entries, view, done := s.takeBatch()
		s.journal.RequireVersion(view.Format())
		if len(entries) > 0 && !w.append(view.Clock(), entries) {
			return
		}
		s.publish(view, done)
		w.checkpointIfDue()
	}
}

// takeBatch returns the changes since the last batch, the state after them, and the channel that their requests wait for.
func (s *Server) takeBatch() (entries []byte, after *names.View, done chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, after = s.state.Take()
	s.flushing = s.next
	s.next = make(chan struct{})
	return entries, after, s.flushing
}

// append writes a batch, and waits for space if there is none. It reports false if the server has ended.
func (w *logWriter) append(clock files.Clock, entries []byte) bool {
	for {
		began := w.cfg.RT.LeaseNow()
		w.setAppending(w.cfg.RT.Now())
		err := w.journal.Append(w.ctx, clock, entries)
		w.setAppending(time.Time{})
		if err == nil {
			w.extendLease(began) // A successor would have fenced the write.
			return true
		}
		w.checkpointIfDue() // It may make room, because it lets the log be discarded.
		if !w.handleWriteResult(err, spaceDelay) {
			return false
		}
	}
}

func (s *Server) setAppending(since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appendingAt = since
}

// logStalled reports whether a write of the log hangs. The caller holds mu.
func (s *Server) logStalled() bool {
	return !s.appendingAt.IsZero() && s.cfg.RT.Now().Sub(s.appendingAt) > stalledAfter
}

// publish lets reads see a batch that is durable, and only then lets its requests return.
func (s *Server) publish(after *names.View, done chan struct{}) {
	s.durable.Store(after)
	s.mu.Lock()
	s.flushing = nil
	s.problem = ""
	s.mu.Unlock()
	close(done)
}

// checkpointIfDue starts a checkpoint if one is worth its cost, or if the leader wants a damaged index replaced.
func (w *logWriter) checkpointIfDue() {
	minLogBytes := cmp.Or(w.cfg.CheckpointBytes, defaultCheckpointBytes)
	if w.lastReply().IndexFull { // The log must not take the room that is left.
		minLogBytes = 0
	}
	view, at, now := w.durable.Load(), w.journal.End(), w.cfg.RT.Now()
	rewrite := w.lastReply().RewriteIndex && now.Sub(w.rewrittenAt) >= rewriteDelay
	due := rewrite || w.journal.Due(view.Tree(), minLogBytes)
	if !due || w.checkpointing.Load() {
		return
	}
	w.checkpointing.Store(true)
	if rewrite {
		w.rewrittenAt = now
	}
	w.tasks.Go(func() {
		defer w.checkpointing.Store(false)
		err := w.journal.Checkpoint(w.ctx, view.Tree(), at)
		w.handleWriteResult(err, noRoomDelay) // There is no retry here, because the next batch starts another checkpoint.
	})
}

// handleWriteResult acts on the result of a write to the index volume. After a lack of space it waits, and asks for a retry.
// After any other error it ends the server, because the state is then permanently ahead of the log.
func (s *Server) handleWriteResult(err error, delay time.Duration) (retry bool) {
	switch errs.KindOf(err) {
	case errs.OK:
		return false
	case errs.NoSpace:
		s.setProblem(errs.Wrap(err, "write the index"))
		return s.cfg.RT.Sleep(s.ctx, delay) == nil
	}
	s.stop(errs.Wrap(err, "write the index"))
	return false
}
