package repair

import (
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// This file shares the reconcile.Planner of a leader's term between the calls that
// report heartbeats and renewals, and the loop that asks for tasks.
//
// One mutex guards the planner and its clock. Nothing blocks while it is held.

// Planner guards the planner of the current term. Outside a term it ignores all input, because the next
// leader starts all timeouts again.
//
// Its clock skips periods in which the process was paused (a suspended machine, SIGSTOP):
// a server or session that seemed unresponsive during a pause may in fact have called.
type Planner struct {
	rt     task.Runtime
	limits reconcile.Limits
	maxGap time.Duration // a longer gap between two clock readings is a pause

	mu      sync.Mutex
	read    time.Time          // guarded by mu: the last clock reading
	now     time.Duration      // guarded by mu: time since the term began, without pauses
	stopped bool               // guarded by mu: see StopClock
	planner *reconcile.Planner // guarded by mu; nil outside a term
}

// NewPlanner returns a Planner that is outside a term.
func NewPlanner(rt task.Runtime, limits reconcile.Limits, maxGap time.Duration) *Planner {
	return &Planner{rt: rt, limits: limits, maxGap: maxGap}
}

// Begin starts a term.
func (c *Planner) Begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read, c.now, c.planner = c.rt.Now(), 0, reconcile.New(c.limits)
}

// End ends the term.
func (c *Planner) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.planner = nil
}

// With calls f with the planner and its clock. Outside a term it does nothing.
func (c *Planner) With(f func(p *reconcile.Planner, now time.Duration)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.planner == nil {
		return
	}
	last := c.read
	c.read = c.rt.Now()
	if c.read.Sub(last) <= c.maxGap && !c.stopped {
		c.now += c.read.Sub(last)
	}
	f(c.planner, c.now)
}

// StopClock stops or restarts the clock. Like a pause, time in which the leader cannot be reached does not
// count.
func (c *Planner) StopClock(stopped bool) {
	c.With(func(*reconcile.Planner, time.Duration) { c.stopped = stopped })
}

// Now returns the planner's clock.
func (c *Planner) Now() (now time.Duration) {
	c.With(func(_ *reconcile.Planner, t time.Duration) { now = t })
	return now
}

// Renewed records that a session was renewed.
func (c *Planner) Renewed(id layout.SessionID) {
	c.With(func(p *reconcile.Planner, now time.Duration) { p.Kept(id, now) })
}

// TierChanged makes the planner look for shards that are outside their volume's tier.
func (c *Planner) TierChanged() {
	c.With(func(p *reconcile.Planner, _ time.Duration) { p.TierChanged() })
}

// SnapshotRemoved records that a snapshot was removed.
func (c *Planner) SnapshotRemoved(view *state.View, f *state.Frozen) {
	c.With(func(p *reconcile.Planner, _ time.Duration) { p.SnapshotRemoved(view, f) })
}

// SnapshotOpened records that a reader has opened a snapshot.
func (c *Planner) SnapshotOpened(view *state.View, id layout.SnapshotID) {
	c.With(func(p *reconcile.Planner, now time.Duration) { p.SnapshotOpened(view, id, now) })
}

// Held returns the parts of a volume that its snapshots hold.
func (c *Planner) Held(view *state.View, id layout.VolumeID) (held layout.Held) {
	c.With(func(p *reconcile.Planner, _ time.Duration) { held = p.Held(view, id) })
	return held
}

// WillClean reports whether a chunk server collects a volume's garbage, or soon will.
func (c *Planner) WillClean(view *state.View, v *state.Volume) (will bool) {
	c.With(func(p *reconcile.Planner, _ time.Duration) { will = p.WillClean(view, v) })
	return will
}

// Plan returns the tasks to start now.
func (c *Planner) Plan(view *state.View) (tasks []reconcile.Task) {
	c.With(func(p *reconcile.Planner, now time.Duration) {
		p.WallClock(time.Duration(c.rt.Now().UnixNano()), now)
		tasks = p.Plan(view, now)
	})
	return tasks
}

// Recall reports whether a running rebuild should be canceled and issued again.
func (c *Planner) Recall(view *state.View, t reconcile.Rebuild) (recalled bool) {
	c.With(func(p *reconcile.Planner, now time.Duration) { recalled = p.Recall(view, t, now) })
	return recalled
}

// Done records the end of a task.
func (c *Planner) Done(t reconcile.Task, ok bool) {
	c.With(func(p *reconcile.Planner, now time.Duration) { p.Done(t, ok, now) })
}
