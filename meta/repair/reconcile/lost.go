package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// rebuilds tracks the segments that need a rebuild. Repeated passes over the segments with lost shards find them, and
// their tasks are issued in order of priority.
type rebuilds struct {
	waiting waiting

	// wasReachable has the devices that were reachable at the last plan, and unreachable those that have stopped answering
	// since. The segments on those are now more urgent, and are examined before the pass continues.
	wasReachable map[layout.DeviceID]bool
	unreachable  []layout.DeviceID
	seen         layout.SegmentID // where the scan of unreachable[0] resumes

	emptying []layout.DeviceID        // dead or draining, and not empty, at the last full scan
	listings []listing                // listings that the current pass has yet to read, round-robin
	listed   map[layout.DeviceID]bool // the devices that are part of that pass

	pass Progress // totals of the current pass
	last Progress // totals of the last complete pass
	// These are the bytes that the same two passes have found on the dead devices of each tier.
	passDead, lastDead [len(layout.Tiers)]uint64
}

// listing is a position in the segments on a device, or in the damaged ones if device is 0.
type listing struct {
	device layout.DeviceID
	after  layout.SegmentID
}

// scanBatch is how many segments are read from one listing before the scan moves to the next.
const scanBatch = 32

func (l listing) next(view *state.View, most int) (page []state.Segment, more bool) {
	if l.device == 0 {
		return view.Damaged(l.after, most)
	}
	return view.SegmentsOnDevice(l.device, l.after, most)
}

func newRebuilds(most int) rebuilds {
	return rebuilds{waiting: newWaiting(most), wasReachable: map[layout.DeviceID]bool{}}
}

// scanUnreachable examines up to Scan segments on devices that have become unreachable. Those that had already lost a
// shard move ahead in the queue.
func (pl *plan) scanUnreachable() {
	r := &pl.p.rebuilds
	for left := pl.p.limits.Scan; left > 0 && len(r.unreachable) > 0; {
		page, more := pl.view.SegmentsOnDevice(r.unreachable[0], r.seen, left)
		left -= len(page) + 1
		for i := range page {
			r.seen = page[i].ID
			if j, needs := pl.healthOf(&page[i]); needs {
				pl.enqueue(&page[i], &j)
			}
		}
		if !more {
			r.unreachable, r.seen = r.unreachable[1:], 0
		}
	}
}

// recordUnreachable records which devices are reachable. While the rebuild queue is empty, an unreachable device changes no
// priorities and is not added to unreachable.
func (pl *plan) recordUnreachable() {
	r := &pl.p.rebuilds
	before := r.wasReachable
	r.wasReachable = make(map[layout.DeviceID]bool, len(before))
	for d := range pl.view.AllDevices() {
		r.wasReachable[d.ID] = pl.reachable(&d)
		if before[d.ID] && !r.wasReachable[d.ID] && r.waiting.count() > 0 && !slices.Contains(r.unreachable, d.ID) {
			r.unreachable = append(r.unreachable, d.ID)
		}
	}
}

// scanLost reads up to Scan more records from the listings. It reads them round-robin so that all devices of a server
// are rebuilt in parallel, since each is rebuilt from different source devices.
func (pl *plan) scanLost() {
	r := &pl.p.rebuilds
	if len(r.listings) == 0 {
		r.listings, r.listed = []listing{{}}, map[layout.DeviceID]bool{}
	}
	pl.onFullScan(pl.noteEmptying)
	for _, id := range r.emptying {
		if !r.listed[id] {
			r.listings, r.listed[id] = append(r.listings, listing{device: id}), true
		}
	}
	for left := pl.p.limits.Scan; left > 0 && len(r.listings) > 0; {
		at := r.listings[0]
		r.listings = r.listings[1:]
		page, more := at.next(pl.view, min(left, scanBatch))
		left -= len(page) + 1
		for i := range page {
			at.after = page[i].ID
			if j, needs := pl.healthOf(&page[i]); needs {
				pl.addToProgress(&page[i], &j, at.device)
				pl.enqueue(&page[i], &j)
			}
		}
		if more {
			r.listings = append(r.listings, at)
		}
	}
	if len(r.listings) == 0 {
		r.last, r.pass = r.pass, Progress{}
		r.lastDead = r.passDead
		clear(r.passDead[:])
	}
}

// noteEmptying records the dead or draining devices that still hold shards.
func (pl *plan) noteEmptying() {
	r := &pl.p.rebuilds
	r.emptying = nil
	for d := range pl.view.AllDevices() {
		if isEmptying(&d) && !pl.view.Empty(d.ID) {
			r.emptying = append(r.emptying, d.ID)
		}
	}
}

// enqueue adds a segment to the rebuild queue, unless it can't be rebuilt now.
func (pl *plan) enqueue(s *state.Segment, j *segmentHealth) {
	if !pl.waits(key{kindRebuild, uint64(s.ID)}) && j.recoverable(s) {
		pl.p.rebuilds.waiting.put(s.ID, j.priority())
	}
}
