package reconcile

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// grow registers servers of 64 devices each.
func (w *world) grow(servers int) {
	for s := range byte(servers) {
		c := state.RegisterServer{UUID: layout.UUID{0, s + 1}}
		for d := range byte(state.MaxServerDevices) {
			c.Devices = append(c.Devices, state.DeviceReport{UUID: layout.UUID{2, s, d}, Total: 1 << 40, Incarnation: 1})
		}
		w.must(c)
	}
}

func TestALargeCellIsSurveyedAfterAPauseOrAChange(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 3)
	var s Survey
	due := func(what string, now time.Duration, want bool) {
		t.Helper()
		if got := s.Due(w.state.View(), now); got != want {
			t.Errorf("%s: due is %v", what, got)
		}
	}
	due("a small cell", 0, true)
	due("a small cell again", 0, true)
	w.grow(10)
	due("new servers", 0, true)
	w.newSession()
	due("a new session", time.Millisecond, false)
	w.dies(1)
	due("a dead device", 2*time.Millisecond, true)
	w.must(state.SetServerState{Server: 1})
	due("a server that is down", 3*time.Millisecond, true)
	w.must(state.RemoveServer{Server: 1})
	due("a removed server", 4*time.Millisecond, true)
	due("no change", 5*time.Millisecond, false)
	due("a second later", time.Second, true)
}

// Each lost device has other sources. Rebuilding one after another would leave most of them idle.
func TestLostDevicesAreRebuiltTogether(t *testing.T) {
	limits := DefaultLimits()
	limits.Rebuild, limits.PerTarget = 2*scanBatch, 2*scanBatch
	w := newWorld(t, limits, 7)
	w.stored(4*scanBatch, func(i int) []layout.DeviceID { return []layout.DeviceID{layout.DeviceID(1 + i%2), 3, 4} })
	w.dies(1)
	w.dies(2)
	from := map[layout.DeviceID]int{}
	for _, r := range w.rebuilds(3, 4, 5, 6, 7) {
		from[r.Old.Device]++
	}
	if from[1] != scanBatch || from[2] != scanBatch {
		t.Errorf("rebuilds by lost device: %v, want %d of each", from, scanBatch)
	}
}
