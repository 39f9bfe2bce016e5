package reconcile

import (
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// stored makes n finalized segments of a volume at 1+2, each on the devices that on says.
func (w *world) stored(n int, on func(i int) []layout.DeviceID) (list []layout.SegmentID) {
	v := w.must(state.CreateVolume{ID: w.next(), Name: "v", SizeBytes: 1 << 20, Geometry: layout.Geometry{K: 1, M: 2}}).Volume
	w.must(state.AcquireLease{ID: w.next(), Session: w.session, Volume: state.VolumeRef{ID: v}})
	for i := range n {
		s := w.allocate(v, on(i)...)
		vol, _ := w.state.View().Volume(v)
		w.must(state.OpenSegments{Segments: []layout.SegmentID{s}})
		w.must(state.SealSegments{Volume: v, Epoch: vol.Epoch, Seals: []state.Seal{w.sealed(s, 1)}})
		w.must(state.MarkFinalized{Segments: []layout.SegmentID{s}})
		list = append(list, s)
	}
	return list
}

// dies gives a server's device up for ever.
func (w *world) dies(id layout.DeviceID) {
	w.must(state.ChangeDevices{Devices: []layout.DeviceID{id}, Change: state.RemoveDevice})
}

// rebuilds plans and gives the rebuilds that were handed out, which go on.
func (w *world) rebuilds(hear ...layout.ServerID) (list []Rebuild) {
	w.now += time.Second
	w.planner.Kept(w.session, w.now)
	for _, id := range hear {
		w.planner.Heard(id, w.now)
	}
	for _, t := range w.planner.Plan(w.state.View(), w.now) {
		if r, ok := t.(Rebuild); ok {
			list = append(list, r)
		} else {
			w.do(t)
			w.planner.Done(t, true, w.now)
		}
	}
	return list
}

// TestWhatLosesASecondShardWhileItWaitsGoesFirst: every segment waits since a first
// server died. Then another goes silent, on which the last ones lie.
func TestWhatLosesASecondShardWhileItWaitsGoesFirst(t *testing.T) {
	limits := DefaultLimits()
	limits.PerTarget, limits.Scan = 1, 8
	w := newWorld(t, limits, 7)
	const segments, endangered = 60, 8 // more than find a place at once
	list := w.stored(segments, func(i int) []layout.DeviceID {
		if i >= segments-endangered {
			return []layout.DeviceID{1, 2, 3}
		}
		return []layout.DeviceID{1, 4, 5}
	})
	all := []layout.ServerID{1, 2, 3, 4, 5, 6, 7}
	w.rebuilds(all...)
	w.dies(1)
	var running []Rebuild
	for range 2 * segments / limits.Scan {
		running = append(running, w.rebuilds(all...)...)
	}
	if len(running) == 0 || w.planner.rebuilds.waiting.count() < segments-len(running)-1 {
		t.Fatalf("%d rebuilds run, %d wait; want some and the rest", len(running), w.planner.rebuilds.waiting.count())
	}
	for range 5 { // server 2 is silent
		running = append(running, w.rebuilds(1, 3, 4, 5, 6, 7)...)
	}
	for _, r := range running {
		w.do(r)
		w.planner.Done(r, true, w.now)
	}
	next := w.rebuilds(1, 3, 4, 5, 6, 7)
	if len(next) == 0 || next[0].Segment < list[segments-endangered] {
		t.Errorf("%+v are rebuilt next; want one first that can lose no more shard", next)
	}
}

// TestMoreThanCanWaitIsCountedAndTheWorstIsFound, at the end of the listing too.
func TestMoreThanCanWaitIsCountedAndTheWorstIsFound(t *testing.T) {
	limits := DefaultLimits()
	limits.PerTarget, limits.Scan, limits.Waiting = 1, 8, 10
	w := newWorld(t, limits, 7)
	const segments = 60
	list := w.stored(segments, func(i int) []layout.DeviceID {
		if i == segments-1 {
			return []layout.DeviceID{1, 2, 3}
		}
		return []layout.DeviceID{1, 4, 5}
	})
	all := []layout.ServerID{1, 2, 3, 4, 5, 6, 7}
	w.rebuilds(all...)
	w.dies(1)
	w.dies(2)
	running := w.rebuilds(all...)
	if totals, _ := w.planner.Progress(); totals.Shards == 0 {
		t.Error("after the first look nothing is said to be lost")
	}
	for range 2 * segments / limits.Scan {
		running = append(running, w.rebuilds(all...)...)
	}
	if totals, _ := w.planner.Progress(); totals.Shards != segments+1 || totals.AtRisk != 1 {
		t.Errorf("%d shards lost, %d segments at risk; want %d and 1", totals.Shards, totals.AtRisk, segments+1)
	}
	for _, r := range running {
		w.do(r)
		w.planner.Done(r, true, w.now)
	}
	running = append(running, w.rebuilds(all...)...)
	if !slices.ContainsFunc(running, func(r Rebuild) bool { return r.Segment == list[segments-1] }) {
		t.Errorf("segment %d, which can lose no more shard, waits behind others: %d rebuilds began", list[segments-1], len(running))
	}
}

// TestUrgentRebuildsWaitOnlyForEachOther: all are repairs at server 1, where those that
// began first never end.
func TestUrgentRebuildsWaitOnlyForEachOther(t *testing.T) {
	limits := DefaultLimits()
	w := newWorld(t, limits, 3)
	list := w.stored(20, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} })
	lose := func(shard layout.ShardIndex, segments []layout.SegmentID) {
		for _, id := range segments {
			s, _ := w.state.View().Segment(id)
			w.must(state.MarkLost{Shards: []state.ShardAt{{Segment: id, Shard: shard, Generation: s.Placements[shard].Generation}}})
		}
	}
	begin := func(want int, urgent bool) []Rebuild {
		t.Helper()
		got := slices.Concat(w.rebuilds(1, 2, 3), w.rebuilds(1, 2, 3))
		if len(got) != want || slices.ContainsFunc(got, func(r Rebuild) bool { return r.Urgent != urgent }) {
			t.Fatalf("%+v begin; want %d, urgent: %v", got, want, urgent)
		}
		return got
	}
	lose(0, list)
	begin(limits.PerTarget, false)
	lose(1, list[10:])
	first := begin(limits.PerTarget, true)[0]
	w.planner.Done(first, false, w.now)
	begin(1, true)
}

// TestARebuildIsRecalledWhenItsSegmentTurnsUrgent, and is handed out again without a wait.
func TestARebuildIsRecalledWhenItsSegmentTurnsUrgent(t *testing.T) {
	limits := DefaultLimits()
	limits.Backoff = limits.MaxBackoff
	w := newWorld(t, limits, 4)
	w.stored(1, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} })
	recalled := func(r Rebuild) bool { return w.planner.Recall(w.state.View(), r, w.now) }
	w.dies(1)
	first := w.rebuilds(2, 3, 4)[0]
	if recalled(first) {
		t.Fatal("it is recalled with one shard missing")
	}
	if w.dies(2); !recalled(first) {
		t.Fatal("it is not recalled with two shards missing")
	}
	w.planner.Done(first, false, w.now)
	if next := w.rebuilds(3, 4); len(next) != 1 || !next[0].Urgent || recalled(next[0]) {
		t.Errorf("%+v follow; want an urgent one that is left to run", next)
	}
}

// TestARecallKeepsEarlierFailures: they choose the target and the next wait.
func TestARecallKeepsEarlierFailures(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 4)
	w.stored(1, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} })
	next := func() (r Rebuild, seconds int) {
		for seconds = 1; seconds < 60; seconds++ {
			if list := w.rebuilds(2, 3, 4); len(list) > 0 {
				return list[0], seconds
			}
		}
		t.Fatal("no rebuild is handed out")
		return r, 0
	}
	w.dies(1)
	r, _ := next()
	var waits []int
	for _, recall := range []bool{false, false, true, false} {
		if recall {
			w.dies(2)
			w.planner.Recall(w.state.View(), r, w.now)
		}
		w.planner.Done(r, false, w.now)
		again, seconds := next()
		r, waits = again, append(waits, seconds)
	}
	if want := []int{1, 2, 1, 4}; !slices.Equal(waits, want) {
		t.Errorf("after two failures, a recall and a failure it waited %v s, want %v", waits, want)
	}
}

// TestAShardWithoutAPlaceHoldsUpNoOther: of k+m servers one is gone for good, and a shard of
// another rots.
func TestAShardWithoutAPlaceHoldsUpNoOther(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 3)
	id := w.stored(1, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} })[0]
	w.dies(1)
	w.must(state.MarkLost{Shards: []state.ShardAt{{Segment: id, Shard: 2, Generation: 1}}})
	w.live(5, nil, 2, 3)
	if s, _ := w.state.View().Segment(id); s.Lost != 0 {
		t.Error("the rotten shard is not repaired")
	}
	if totals, _ := w.planner.Progress(); totals.Homeless != 1 {
		t.Errorf("%+v; want one segment with a shard that has no place", totals)
	}
}

// TestFailuresOutlastALongLine: no repair succeeds in its place, and a segment's next turn
// comes long after its backoff is over.
func TestFailuresOutlastALongLine(t *testing.T) {
	limits := DefaultLimits()
	limits.PerTarget, limits.MaxBackoff = 1, time.Second
	w := newWorld(t, limits, 4)
	const segments = maxSkipped + 30
	for _, id := range w.stored(segments, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} }) {
		w.must(state.MarkLost{Shards: []state.ShardAt{{Segment: id, Shard: 0, Generation: 1}}})
	}
	inPlace := func(task Task) bool { r, ok := task.(Rebuild); return ok && r.InPlace }
	w.live(4*segments, inPlace, 1, 2, 3, 4)
	if left, _ := w.state.View().Damaged(0, segments); len(left) > 0 {
		t.Errorf("%d of %d segments are not made whole elsewhere", len(left), segments)
	}
}

// TestARebuildIsRecalledWhenItsTargetIsDown: a server that stands still, or whose disk hangs,
// keeps the call open.
func TestARebuildIsRecalledWhenItsTargetIsDown(t *testing.T) {
	for name, down := range map[string]func(Rebuild) state.Command{
		"server": func(r Rebuild) state.Command { return state.SetServerState{Server: r.Server} },
		"device": func(r Rebuild) state.Command {
			return state.UpdateDevices{Devices: []state.DeviceUpdate{{Device: r.Device, State: state.DeviceDown, Total: 1 << 40}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, DefaultLimits(), 5)
			w.stored(1, func(int) []layout.DeviceID { return []layout.DeviceID{1, 2, 3} })
			w.dies(1)
			w.dies(2)
			first := w.rebuilds(3, 4, 5)[0]
			if w.must(down(first)); !w.planner.Recall(w.state.View(), first, w.now) {
				t.Fatal("it is left to run into its time-out")
			}
			w.planner.Done(first, false, w.now)
			if next := w.rebuilds(3, 4, 5); len(next) != 1 || next[0].Device == first.Device {
				t.Errorf("%+v follow; want one to another device than %d", next, first.Device)
			}
		})
	}
}
