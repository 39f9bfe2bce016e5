package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// rebuilds is what waits for rebuild: found by going through the segments with
// lost shards, again and again, and handed out by danger.
type rebuilds struct {
	waiting waiting

	// Devices that answered at the last plan, and those that ceased to since: their
	// segments are in more danger now, and are looked at before the pass goes on.
	answered map[layout.DeviceID]bool
	ceased   []layout.DeviceID
	seen     layout.SegmentID // where the look at the first of these goes on

	emptying []layout.DeviceID        // dead or draining, and not empty, at the last survey
	listings []listing                // what the pass under way has yet to read, in turn
	listed   map[layout.DeviceID]bool // the devices that are part of that pass

	pass Progress // what the pass under way met
	last Progress // what the last whole pass met
}

// listing is a position in the segments on a device, or in the damaged ones if device is 0.
type listing struct {
	device layout.DeviceID
	after  layout.SegmentID
}

// turn is how many segments are read of one listing before the next.
const turn = 32

func (l listing) next(view *state.View, most int) (page []state.Segment, more bool) {
	if l.device == 0 {
		return view.Damaged(l.after, most)
	}
	return view.SegmentsOnDevice(l.device, l.after, most)
}

func newRebuilds(most int) rebuilds {
	return rebuilds{waiting: newWaiting(most), answered: map[layout.DeviceID]bool{}}
}

// scanCeased looks at the segments on devices that ceased to answer, by at most Scan
// records: those that had lost a shard before go ahead of the others.
func (pl *plan) scanCeased() {
	r := &pl.p.rebuilds
	for left := pl.p.limits.Scan; left > 0 && len(r.ceased) > 0; {
		page, more := pl.view.SegmentsOnDevice(r.ceased[0], r.seen, left)
		left -= len(page) + 1
		for i := range page {
			r.seen = page[i].ID
			if j, needs := pl.judge(&page[i]); needs {
				pl.enqueue(&page[i], &j)
			}
		}
		if !more {
			r.ceased, r.seen = r.ceased[1:], 0
		}
	}
}

// noteCeased notes which devices answer. While nothing waits for rebuild nobody's place
// in the line changes with them.
func (pl *plan) noteCeased() {
	r := &pl.p.rebuilds
	before := r.answered
	r.answered = make(map[layout.DeviceID]bool, len(before))
	for d := range pl.view.AllDevices() {
		r.answered[d.ID] = pl.answers(&d)
		if before[d.ID] && !r.answered[d.ID] && r.waiting.count() > 0 && !slices.Contains(r.ceased, d.ID) {
			r.ceased = append(r.ceased, d.ID)
		}
	}
}

// scanLost goes on in the listings by at most Scan records. The listings take turns, so that
// all devices of a server are rebuilt at once: each has other devices to be read from.
func (pl *plan) scanLost() {
	r := &pl.p.rebuilds
	if len(r.listings) == 0 {
		r.listings, r.listed = []listing{{}}, map[layout.DeviceID]bool{}
	}
	pl.inSurvey(pl.noteEmptying)
	for _, id := range r.emptying {
		if !r.listed[id] {
			r.listings, r.listed[id] = append(r.listings, listing{device: id}), true
		}
	}
	for left := pl.p.limits.Scan; left > 0 && len(r.listings) > 0; {
		at := r.listings[0]
		r.listings = r.listings[1:]
		page, more := at.next(pl.view, min(left, turn))
		left -= len(page) + 1
		for i := range page {
			at.after = page[i].ID
			if j, needs := pl.judge(&page[i]); needs {
				pl.meet(&page[i], &j, at.device)
				pl.enqueue(&page[i], &j)
			}
		}
		if more {
			r.listings = append(r.listings, at)
		}
	}
	if len(r.listings) == 0 {
		r.last, r.pass = r.pass, Progress{}
	}
}

// noteEmptying notes the devices whose shards must go elsewhere.
func (pl *plan) noteEmptying() {
	r := &pl.p.rebuilds
	r.emptying = nil
	for d := range pl.view.AllDevices() {
		if (d.State == state.DeviceDead || d.State == state.DeviceDraining) && !pl.view.Empty(d.ID) {
			r.emptying = append(r.emptying, d.ID)
		}
	}
}

// enqueue gives a segment its place among those that wait, unless it can't be rebuilt now.
func (pl *plan) enqueue(s *state.Segment, j *judgement) {
	if !pl.waits(key{kindRebuild, uint64(s.ID)}) && j.possible(s) {
		pl.p.rebuilds.waiting.put(s.ID, j.danger())
	}
}
