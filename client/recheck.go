package client

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
)

const (
	// recheckFirst is the pause after a question that found a shard moved. It doubles with
	// each that was in vain, up to recheckMost, which is well within outOfReach.
	recheckFirst = 10 * time.Millisecond
	recheckMost  = 2 * time.Second
	// maxRechecks bounds the segments of one question; more are dropped, since whoever
	// misses a shard again says so again.
	maxRechecks = 256
)

// rechecker asks, in the background, where segments lie whose servers don't answer. A
// server that is gone can't say 'not here': without this a reader would go on decoding what
// was rebuilt long ago, and fail once more than m of the servers that it knew are replaced.
// However many reads miss a shard, one question is under way at a time. Safe for
// concurrent use.
type rechecker struct {
	ask  func([]layout.SegmentID) (moved bool)
	done crew

	mu      sync.Mutex
	waiting map[layout.SegmentID]bool // guarded by mu; nil: no goroutine is under way
}

// add has a segment asked about, unless life ends before.
func (r *rechecker) add(life context.Context, id layout.SegmentID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = map[layout.SegmentID]bool{}
		r.done.start(func() { r.run(life) })
	}
	if len(r.waiting) < maxRechecks {
		r.waiting[id] = true
	}
}

// run asks until nothing was added during the longest pause.
func (r *rechecker) run(life context.Context) {
	for wait := recheckFirst; life.Err() == nil; pause(life, wait) {
		list, over := r.take(wait == recheckMost)
		switch {
		case over:
			return
		case len(list) > 0 && r.ask(list):
			wait = recheckFirst
		default:
			wait = min(2*wait, recheckMost)
		}
	}
}

// take gives what waits. If that is nothing and mayEnd, the goroutine's work is over.
func (r *rechecker) take(mayEnd bool) (list []layout.SegmentID, over bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 && mayEnd {
		r.waiting = nil
		return nil, true
	}
	defer clear(r.waiting)
	return slices.Collect(maps.Keys(r.waiting)), false
}

// recheck has it asked, without waiting for that, whether a segment still lies where it did.
func (f *fetcher) recheck(id layout.SegmentID) { f.v.cell.recheck.add(f.v.cell.life, id) }

// relocateAll asks where the segments of a read that failed lie now, and tells whether one
// has moved. The read ended at the first that failed it, so it says nothing of the others.
func (f *fetcher) relocateAll(ctx context.Context) bool {
	var list []layout.SegmentID
	for _, s := range f.segments {
		list = append(list, s.id)
	}
	for part := range slices.Chunk(list, maxRechecks) {
		if _, err := f.v.cell.places.askAll(ctx, locateTimeout, part); err != nil {
			break // the read's own error says more
		}
	}
	return f.anyMoved()
}

// anyMoved tells whether the read went by a placement that is known to have changed.
func (f *fetcher) anyMoved() bool { return slices.ContainsFunc(f.segments, f.v.cell.places.outdated) }
