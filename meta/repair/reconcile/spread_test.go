package reconcile

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// plug registers server n on a host with the given devices, by the numbers that they began with.
func (w *world) plug(n byte, host string, devices ...byte) {
	c := state.RegisterServer{UUID: layout.UUID{n}, Domain: "z/r/" + host, Moves: true}
	for _, d := range devices {
		c.Devices = append(c.Devices, state.DeviceReport{UUID: layout.UUID{1, d}, Total: 1 << 40, Incarnation: layout.Incarnation(w.next()) + 1})
	}
	w.must(c)
}

// moves runs some plans with all servers alive, and counts the shards that were moved or rebuilt.
func (w *world) moves() (n int) {
	for range 20 {
		w.now += time.Second
		w.planner.Kept(w.session, w.now)
		for _, s := range w.state.View().Servers() {
			w.planner.Heard(s.ID, w.now)
		}
		for _, task := range w.planner.Plan(w.state.View(), w.now) {
			if _, ok := task.(Rebuild); ok {
				n++
			}
			w.do(task)
			w.planner.Done(task, true, w.now)
		}
	}
	return n
}

func TestShardsOnOneHostAreMovedApartOnlyIfThereAreEnoughHosts(t *testing.T) {
	w := uneven(t, 3, 6) // two segments on each pair of devices
	for n := range byte(3) {
		w.plug(n+1, "only", n+1)
	}
	if n := w.moves(); n != 0 || w.planner.Crowded() != 0 {
		t.Errorf("on one host: %d moves, %d crowded", n, w.planner.Crowded())
	}
	w.plug(3, "second", 3)
	if n := w.moves(); n != 2 || w.planner.Crowded() != 0 {
		t.Errorf("on two hosts: %d moves, %d crowded, want 2 and 0", n, w.planner.Crowded())
	}
}

func TestALostShardIsRebuiltAlthoughTwoOthersShareAServer(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 4)
	v := w.must(state.CreateVolume{ID: w.next(), Name: "v", SizeBytes: 1 << 20, Geometry: layout.Geometry{K: 2, M: 1}}).Volume
	epoch := w.must(state.AcquireLease{ID: w.next(), Session: w.session, Volume: state.VolumeRef{ID: v}}).Epoch
	s := w.allocate(v, 1, 2, 3)
	w.must(state.OpenSegments{Segments: []layout.SegmentID{s}})
	w.must(state.SealSegments{Volume: v, Epoch: epoch, Seals: []state.Seal{w.sealed(s, 1)}})
	w.must(state.MarkFinalized{Segments: []layout.SegmentID{s}})
	w.plug(1, "h1", 1, 2)
	w.must(state.ChangeDevices{Devices: []layout.DeviceID{3}, Change: state.RemoveDevice})
	if n := w.moves(); n != 1 || w.planner.Crowded() != 1 {
		t.Errorf("%d rebuilds, %d crowded, want 1 and 1", n, w.planner.Crowded())
	}
}
