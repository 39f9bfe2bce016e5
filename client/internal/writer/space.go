package writer

import (
	"context"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// throttleStep bounds each sleep, so that a waiting write notices a change of the limit.
const throttleStep = 20 * time.Millisecond

// SetWriteLimit throttles the application's writes to limit bytes a second. 0 removes the limit.
func (w *Writer) SetWriteLimit(limit int64) {
	w.m.Lock()
	defer w.m.Unlock()
	w.throttle.SetRate(w.now(), limit)
	w.throttled.Store(limit > 0)
}

// waitForThrottle queues a write of n bytes, and blocks until the rate limit has admitted all earlier writes.
func (w *Writer) waitForThrottle(ctx context.Context, n int64) error {
	defer w.cfg.Stats.Tally(w.cfg.Class()).PacedSince(w.cfg.Stats.Begin())
	t := &w.throttle
	w.m.Lock()
	position := t.Take(w.now(), n) - n
	for wait := t.Delay(w.now(), position); wait > 0 && w.err == nil; wait = t.Delay(w.now(), position) {
		w.m.Unlock()
		if err := w.rt.Sleep(ctx, min(max(wait, time.Millisecond), throttleStep)); err != nil {
			return errs.Wrap(err, "wait for garbage collection to make room")
		}
		w.m.Lock()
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

// Collect asks the volume's garbage collector to check the volume now.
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
