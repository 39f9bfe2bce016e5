package writer

import (
	"context"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

const (
	// throttleBurst is how much unused time a throttle saves up, so that it does not delay an
	// application that writes less than the limit.
	throttleBurst = 100 * time.Millisecond
	// throttleStep is the longest sleep, after which a write sees a new limit.
	throttleStep = 20 * time.Millisecond
)

// throttle admits the application's writes in order, at a limited rate. The writer's lock guards it.
type throttle struct {
	limit    int64 // bytes a second; 0: none
	queued   int64 // bytes of all writes so far
	admitted int64 // how many of them may start
	updated  time.Duration
}

// advance admits what the time since the last call allows.
func (t *throttle) advance(now time.Duration) {
	if t.limit == 0 {
		t.admitted = t.queued
	} else {
		earned := float64(t.limit) * min(now-t.updated, time.Second).Seconds()
		t.admitted = min(t.admitted+int64(earned), t.queued+int64(float64(t.limit)*throttleBurst.Seconds()))
	}
	t.updated = now
}

// SetWriteLimit slows the application's writes to so many bytes a second. 0 ends that.
func (w *Writer) SetWriteLimit(limit int64) {
	w.m.Lock()
	defer w.m.Unlock()
	w.throttle.advance(w.now())
	w.throttle.limit = limit
	w.throttled.Store(limit > 0)
}

// waitForThrottle blocks until the writes before this one, of n bytes, have had their time.
func (w *Writer) waitForThrottle(ctx context.Context, n int64) error {
	defer w.cfg.Stats.Tally(w.cfg.Class).PacedSince(w.cfg.Stats.Begin())
	t := &w.throttle
	w.m.Lock()
	t.advance(w.now())
	position := t.queued
	t.queued += n
	for t.admitted < position && w.err == nil {
		wait := time.Duration(float64(position-t.admitted) / float64(t.limit) * float64(time.Second))
		w.m.Unlock()
		if err := w.rt.Sleep(ctx, min(max(wait, time.Millisecond), throttleStep)); err != nil {
			return errs.Wrap(err, "wait for garbage collection to make room")
		}
		w.m.Lock()
		t.advance(w.now())
	}
	w.m.Unlock()
	return nil
}

// WaitForSpace sets whether writes wait when a segment is refused for lack of space. If so, the
// caller must free space or call StopWaiting whenever Starved is true.
func (w *Writer) WaitForSpace(wait bool) {
	w.input(func(time.Duration) { w.core.WaitForSpace(wait) })
}

// Starved reports whether writes wait for space.
func (w *Writer) Starved() bool {
	w.m.Lock()
	defer w.m.Unlock()
	return w.core.Starved()
}

// StopWaiting fails the writes that wait for space, if the log still ends at seq and one more
// request for a segment is refused.
func (w *Writer) StopWaiting(seq layout.Seq) {
	w.input(func(now time.Duration) { w.core.StopWaiting(now, seq) })
}

// UseLateServers is write.Core.UseLateServers.
func (w *Writer) UseLateServers() (avoiding bool) {
	w.m.Lock()
	defer w.m.Unlock()
	return w.core.UseLateServers(w.now())
}

// Collect asks the volume's garbage collector to look at it now.
func (w *Writer) Collect() { task.Notify(w.collect) }

// CollectRequests returns the channel on which Collect wakes the garbage collector.
func (w *Writer) CollectRequests() <-chan struct{} { return w.collect }

// Consumed returns what the application has written so far, and the space that it took.
func (w *Writer) Consumed() write.Consumed {
	w.m.Lock()
	defer w.m.Unlock()
	return w.core.Consumed()
}

// Unsealed lists the writer's data and map segments, except the one for relocated blocks.
func (w *Writer) Unsealed() (data, pages []write.Unsealed) {
	w.m.Lock()
	defer w.m.Unlock()
	return w.core.Unsealed(), w.maps.Unsealed()
}

// flushCut makes every stripe that has a seq durable. Unlike FlushAll it does not wait for
// writes that wait for space.
func (w *Writer) flushCut(ctx context.Context) error {
	var last layout.Seq
	w.input(func(now time.Duration) { last = w.core.SyncAll(now) })
	return w.waitUntil(ctx, "a flush", func() (bool, error) { return w.core.FlushedSeq() >= last, nil }, nil)
}

// AwaitSubmitted waits until every submitted write has its place in the log, or has failed.
func (w *Writer) AwaitSubmitted(ctx context.Context) error {
	return w.waitUntil(ctx, "a segment", func() (bool, error) { return !w.core.Pending(), nil }, nil)
}
