package alloc

import (
	"cmp"
	"slices"

	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/state"
)

// neighbors are the data segments that a wide writer will have open together with its next one. A wide writer
// spreads its large writes over several open segments. The busiest device among them limits the writer, and
// later each reader.
type neighbors struct {
	segments []state.PlacedSegment // oldest first
	// anyOrder says that the writer avoids a server. The segments on it are lost, so the writer fills the gaps
	// with whichever spares fit best, and its oldest segments may be open together with the next one.
	anyOrder bool
}

// neighborsIn returns the neighbors among a volume's unsealed data segments, without those on servers that its
// writer avoids.
func neighborsIn(view *state.View, volume layout.VolumeID, avoid []uint64) neighbors {
	avoided := func(p state.Placement) bool {
		d, _ := view.Device(p.Device)
		return slices.Contains(avoid, uint64(d.Server))
	}
	n := neighbors{anyOrder: len(avoid) > 0}
	for seg := range view.AllUnsealed(volume) {
		if seg.Map || slices.ContainsFunc(seg.Placements, avoided) {
			continue
		}
		placed := state.PlacedSegment{Geometry: seg.Geometry}
		for _, p := range seg.Placements {
			placed.Devices = append(placed.Devices, p.Device)
		}
		n = n.with(placed)
	}
	return n
}

// with adds a segment, and forgets one that will be full before the next opens.
func (n neighbors) with(p state.PlacedSegment) neighbors {
	n.segments = append(n.segments, p)
	if !n.anyOrder {
		n.segments = n.segments[max(0, len(n.segments)-(govern.MaxWidth-1)):]
	}
	return n
}

// load counts the neighbors' shards on each device, and the data shards among them.
func (n neighbors) load() (shards, data map[layout.DeviceID]int) {
	shards, data = map[layout.DeviceID]int{}, map[layout.DeviceID]int{}
	for _, p := range n.segments {
		for i, device := range p.Devices {
			shards[device]++
			if i < int(p.Geometry.K) {
				data[device]++
			}
		}
	}
	return shards, data
}

// putDataOnLeastUsed orders a segment's devices so that the parity shards, which readers normally do not
// read, go to the devices with the most data shards.
func putDataOnLeastUsed(devices []layout.DeviceID, data map[layout.DeviceID]int) {
	slices.SortStableFunc(devices, func(a, b layout.DeviceID) int { return cmp.Compare(data[a], data[b]) })
}

// width returns how many segments the writer may keep open, after an allocation has succeeded.
func (a *allocation) width() int {
	view := a.store.View()
	v, exists := view.Volume(a.cmd.Volume)
	if !exists || a.purpose != layout.ForData {
		return 1
	}
	if a.grant.Data == 0 && a.wide { // The call was a retry, and has placed nothing.
		a.grant = a.space.Grant(view, &v)
	}
	return a.grant.Width(v.Geometry, view.Cell().ShardLength)
}
