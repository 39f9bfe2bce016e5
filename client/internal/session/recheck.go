package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
)

// recheckBackoff spaces rechecks, and starts over after one that finds a moved shard. Its
// maximum is well below the time that a read waits for unreachable servers.
var recheckBackoff = task.Backoff{First: 10 * time.Millisecond, Max: 2 * time.Second}

// Recheck schedules a background lookup of a segment whose servers do not answer. A reader normally learns
// that a shard has moved from the old server's NotHere error, but a dead server sends none. Without
// rechecks, the reader would go on reconstructing data from parity long after the shard was rebuilt
// elsewhere, and would fail once more than m of the servers that it knows have been replaced.
func (s *Session) Recheck(id layout.SegmentID) { s.recheck.add(s.ctx, id) }

// rechecker keeps at most one lookup in flight, however many reads fail to reach a shard.
type rechecker struct {
	rt    task.Runtime
	tasks *task.Scope
	ask   func([]layout.SegmentID) (moved bool)

	mu      sync.Mutex
	pending map[layout.SegmentID]bool // guarded by mu; nil while no task runs
}

// add queues a segment. It drops it if the queue is full: the next failed read adds it again.
func (r *rechecker) add(ctx context.Context, id layout.SegmentID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		r.pending = map[layout.SegmentID]bool{}
		r.tasks.Go(func() { r.run(ctx) })
	}
	if len(r.pending) < maxLookup {
		r.pending[id] = true
	}
}

// run looks up the queued segments in batches, with a growing delay in between. It returns once the delay
// has reached its maximum and the queue is empty.
func (r *rechecker) run(ctx context.Context) {
	for n := 1; ctx.Err() == nil; _ = r.rt.Sleep(ctx, recheckBackoff.Delay(n)) {
		list, done := r.take(recheckBackoff.Delay(n) == recheckBackoff.Max)
		if done {
			return
		}
		n++
		if len(list) > 0 && r.ask(list) {
			n = 1
		}
	}
}

// take empties the queue. If it was empty and mayStop is set, the task is done.
func (r *rechecker) take(mayStop bool) (list []layout.SegmentID, done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) == 0 && mayStop {
		r.pending = nil
		return nil, true
	}
	defer clear(r.pending)
	return slices.Sorted(maps.Keys(r.pending)), false
}
