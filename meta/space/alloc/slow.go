package alloc

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/placement"
	"strake/meta/state"
)

const (
	// maxNarrowing is the most data shards by which a segment may be narrowed to avoid slow devices.
	maxNarrowing = 2
	// sparesAfterLate bounds the spares that avoid a server merely because it was late once. Such spares
	// may be narrower than the volume's geometry.
	sparesAfterLate = 2
)

// waiting decides whether this attempt stops waiting for a single server that is much slower than the
// others. Only one attempt of an allocation may do so, and only if a write waits for the segment.
func (a *allocation) waiting() fleet.Waiting {
	if a.grant.Ample && !a.avoidedLate && a.ahead < uint64(a.cmd.Count) && a.purpose != layout.ForUpkeep {
		return fleet.LeaveStraggler
	}
	return fleet.AwaitAll
}

// avoidLateServer makes the next attempts avoid a server that has not answered in time, with all its devices.
func (a *allocation) avoidLateServer(server layout.ServerID) {
	if !slices.Contains(a.avoid, uint64(server)) {
		a.store.Log.Info("chunk server is late to create a shard", "server", server, "volume", a.cmd.Volume)
		a.avoid = slices.Concat([]uint64{uint64(server)}, a.avoid)
	}
	a.avoidedLate = true
	for a.ahead > sparesAfterLate && a.cmd.Count > 1 {
		a.ahead--
		a.cmd.Count--
	}
}

// placeAvoidingSlow is placeOne, but prefers a narrower segment to one on a slow device while space is ample.
func (a *allocation) placeAvoidingSlow(t *tierPlacer, view *state.View, req placement.Request, source placement.Source) (state.PlacedSegment, error) {
	p, err := a.placeOne(t, view, &req, source)
	if err != nil || !a.grant.Ample || !slices.ContainsFunc(p.Devices, func(id layout.DeviceID) bool { return isSlow(view, id) }) {
		return p, err
	}
	for d := range view.AllDevices() {
		if d.State == state.DeviceLimping {
			req.AvoidDevices = append(req.AvoidDevices, d.ID)
		}
	}
	if other, err := a.placeOne(t, view, &req, source); err == nil && other.Geometry.K+maxNarrowing >= req.Geometry.K {
		return other, nil
	}
	return p, nil
}

func isSlow(view *state.View, id layout.DeviceID) bool {
	d, _ := view.Device(id)
	return d.State == state.DeviceLimping
}

// noteUnavoidable records the slow devices that new segments had to use.
func (al *Allocator) noteUnavoidable(view *state.View, segments []state.Segment) {
	al.mu.Lock()
	defer al.mu.Unlock()
	for i := range segments {
		for _, p := range segments[i].Placements {
			if !isSlow(view, p.Device) {
				delete(al.unavoidable, p.Device)
			} else if al.unavoidable[p.Device] == 0 {
				al.unavoidable[p.Device] = segments[i].ID
			}
		}
	}
}

// WasUnavoidable reports whether a new segment has had to use a device while that was slow.
func (al *Allocator) WasUnavoidable(slow layout.DeviceID) bool {
	al.mu.Lock()
	defer al.mu.Unlock()
	return al.unavoidable[slow] != 0
}

// ShouldLeave reports whether a writer should seal a segment because one of its devices is slow. It returns
// false if the segment had to be placed on the device while it was already slow, because the next segment
// would be placed there too.
func (al *Allocator) ShouldLeave(segment layout.SegmentID, slow layout.DeviceID) bool {
	al.mu.Lock()
	defer al.mu.Unlock()
	first := al.unavoidable[slow]
	return first == 0 || segment < first
}
