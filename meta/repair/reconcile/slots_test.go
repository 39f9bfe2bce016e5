package reconcile

import (
	"maps"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/meta/state"
)

// rebuildsAfterALoss returns the rebuilds that run together after device 1 has died. The rest of its
// segments lie on two servers with so many source devices each. Further servers have the given numbers of devices.
func rebuildsAfterALoss(t *testing.T, sources int, targets ...int) (running []Rebuild) {
	w := newWorld(t, DefaultLimits(), 0)
	var servers []layout.ServerID
	for i, devices := range append([]int{1, sources, sources}, targets...) {
		cmd := state.RegisterServer{UUID: layout.UUID{byte(i + 1)}}
		for d := range devices {
			cmd.Devices = append(cmd.Devices, state.DeviceReport{UUID: layout.UUID{byte(i + 1), byte(d + 1)}, Total: 1 << 40, Incarnation: 1})
		}
		w.must(cmd)
		servers = append(servers, layout.ServerID(i+1))
	}
	w.stored(100, func(i int) []layout.DeviceID {
		return []layout.DeviceID{1, layout.DeviceID(2 + i%sources), layout.DeviceID(2 + sources + i%sources)}
	})
	w.dies(1)
	return slices.Concat(w.rebuilds(servers...), w.rebuilds(servers...))
}

func TestAServerRebuildsMoreShardsWithMoreDevices(t *testing.T) {
	byServer, byDevice := map[layout.ServerID]int{}, map[layout.DeviceID]int{}
	for _, r := range rebuildsAfterALoss(t, 4, 1, 3, 12) {
		byServer[r.Server]++
		byDevice[r.Device]++
	}
	if want := (map[layout.ServerID]int{4: 4, 5: 12, 6: 32}); !maps.Equal(byServer, want) {
		t.Errorf("rebuilds by server: %v, want %v", byServer, want)
	}
	if most := slices.Max(slices.Collect(maps.Values(byDevice))); most > 4 {
		t.Errorf("%d rebuilds write to one device", most)
	}
}

func TestManyTargetsDoNotFloodFewSources(t *testing.T) {
	if got := len(rebuildsAfterALoss(t, 1, slices.Repeat([]int{2}, 12)...)); got != 32 {
		t.Errorf("%d rebuilds read from the same device, want 32", got)
	}
}

func TestAnUrgentRebuildStartsInACellThatIsFullOfOthers(t *testing.T) {
	limits := DefaultLimits()
	limits.Rebuild = 2
	w := newWorld(t, limits, 7)
	w.stored(10, func(i int) []layout.DeviceID { return []layout.DeviceID{1, 2, layout.DeviceID(3 + i/5)} })
	for _, dead := range []layout.DeviceID{1, 4} {
		w.dies(dead)
		got := w.rebuilds(1, 2, 3, 4, 5, 6, 7)
		if len(got) != limits.Rebuild || got[0].Urgent != (dead == 4) {
			t.Errorf("after device %d has died, %+v begin; want two, which are urgent after the second", dead, got)
		}
	}
}
