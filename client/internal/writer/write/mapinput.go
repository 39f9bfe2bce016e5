package write

import (
	"time"

	"strake/internal/layout"
)

// Granted answers an Allocate.
func (w *MapWriter) Granted(now time.Duration, id RequestID, segments []Segment, err error) {
	w.c.Granted(now, id, segments, err)
	w.step(now)
}

// Appended answers one shard's part of a Cut or Retry.
func (w *MapWriter) Appended(now time.Duration, r Reply, err error) {
	w.c.Appended(now, r, err)
	w.step(now)
}

// Synced answers a SendSync.
func (w *MapWriter) Synced(now time.Duration, id SyncID, err error) {
	w.c.Synced(now, id, err)
	w.step(now)
}

// Sealed answers a SealSegment.
func (w *MapWriter) Sealed(now time.Duration, segment layout.SegmentID, err error) {
	w.c.Sealed(now, segment, err)
	w.step(now)
}

// Scan is Core.Scan.
func (w *MapWriter) Scan(now time.Duration) []Outstanding { return w.c.Scan(now) }

// Leave is Core.Leave.
func (w *MapWriter) Leave(now time.Duration, o Outstanding) bool {
	defer w.step(now)
	return w.c.Leave(now, o)
}

// SetSuspects is Core.SetSuspects.
func (w *MapWriter) SetSuspects(ids []layout.ServerID) { w.c.SetSuspects(ids) }

// CanAvoid is Core.CanAvoid.
func (w *MapWriter) CanAvoid(id layout.ServerID) bool { return w.c.CanAvoid(id) }

// HasSpare is Core.HasSpare.
func (w *MapWriter) HasSpare(now time.Duration) bool { return w.c.HasSpare(now) }

// Unflushed is Core.Unflushed.
func (w *MapWriter) Unflushed() int64 { return w.c.Unflushed() }

// ServerDown reports that a server is down.
func (w *MapWriter) ServerDown(now time.Duration, server layout.ServerID) {
	w.c.ServerDown(now, server)
	w.step(now)
}

// Vacate closes segments as if they were full. A checkpoint in progress continues.
func (w *MapWriter) Vacate(now time.Duration, ids []layout.SegmentID) {
	w.c.Vacate(now, ids)
	w.step(now)
}

// LeaseLost ends the map writer.
func (w *MapWriter) LeaseLost(now time.Duration, err error) { w.c.LeaseLost(now, err) }

// Release seals the used map segments as of the last recorded root, and then emits Released. It aborts a
// checkpoint in progress, unless its root is being recorded. In that case the release waits for Recorded.
func (w *MapWriter) Release(now time.Duration) {
	if w.c.err == nil && w.c.unrecorded && w.state != mapRecording {
		w.c.abort(errClosed)
	}
	w.c.releasing = true
	w.step(now)
}

// Tick runs the timers that have expired.
func (w *MapWriter) Tick(now time.Duration) {
	w.c.Tick(now)
	w.step(now)
}

// NextTick is when Tick is next due.
func (w *MapWriter) NextTick() (at time.Duration, ok bool) { return w.c.NextTick() }

// Take appends the actions since the last Take to dst.
func (w *MapWriter) Take(dst []Action) []Action { return w.c.Take(dst) }

// Free hands a Stripe's memory back for reuse, as for a Core.
func (w *MapWriter) Free(s *Stripe) { w.c.Free(s) }

// LastSeq is the last seq that was cut.
func (w *MapWriter) LastSeq() layout.Seq { return w.c.lastSeq }

// Check verifies the invariants.
func (w *MapWriter) Check() error { return w.c.Check() }

// Abort drops the checkpoint in progress and emits Aborted. The shell calls it if a page could not be loaded
// or its caller canceled. Between Checkpointed and Recorded it does nothing, because the root may already be
// recorded.
func (w *MapWriter) Abort(now time.Duration, err error) {
	if w.c.err == nil && (w.state == mapPlacing || w.state == mapFinishing) {
		w.c.abort(err)
		w.step(now)
	}
}
