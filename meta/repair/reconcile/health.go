package reconcile

import (
	"strake/internal/layout"
	"strake/meta/state"
)

// Urgent reports whether a segment must be rebuilt faster than others, because it cannot lose another shard or at
// least two are missing.
func Urgent(g layout.Geometry, spare int) bool { return spare <= 0 || int(g.M)-spare >= 2 }

// segmentHealth describes the health of a segment's shards.
type segmentHealth struct {
	lost             layout.Mask // must be rebuilt
	moving           layout.Mask // intact, on devices that are being drained
	readable         layout.Mask // intact and reachable
	lostButReachable layout.Mask // marked lost, but reachable
	spare            int         // how many more shards the segment can lose; negative if too few are left
}

func (j *segmentHealth) recoverable(s *state.Segment) bool {
	return (j.readable | j.lostButReachable).Count() >= int(s.Geometry.K)
}

func (j *segmentHealth) urgent(s *state.Segment) bool {
	return j.lost != 0 && Urgent(s.Geometry, j.spare)
}

func (j *segmentHealth) priority() int {
	if j.lost == 0 {
		return priorityLevels - 1
	}
	return min(max(j.spare, 0), priorityLevels-2)
}

// healthOf evaluates a segment, and reports whether any of its shards must be rebuilt or moved.
func (pl *plan) healthOf(s *state.Segment) (j segmentHealth, needs bool) {
	if s.State != state.Finalized || !pl.view.Needed(s) {
		return j, false
	}
	missing := 0
	for i, p := range s.Placements {
		at := layout.ShardIndex(i)
		d, _ := pl.view.Device(p.Device)
		lost := s.Lost.Has(at) || d.State == state.DeviceDead
		reachable := pl.reachable(&d)
		switch {
		case lost && reachable:
			j.lostButReachable = j.lostButReachable.With(at)
		case reachable:
			j.readable = j.readable.With(at)
		}
		if lost {
			j.lost = j.lost.With(at)
		} else if isEmptying(&d) {
			j.moving = j.moving.With(at)
		}
		if lost || !reachable {
			missing++
		}
	}
	j.spare = int(s.Geometry.M) - missing
	return j, j.lost|j.moving != 0
}

// isEmptying reports whether a device's shards must go elsewhere. A drain goes on if its device fails or hangs.
func isEmptying(d *state.Device) bool {
	return d.State == state.DeviceDead || d.State == state.DeviceDraining || d.Wish == state.WishDrained
}

// needsRebuild reports whether a segment has a shard that is lost or must move.
func (pl *plan) needsRebuild(id layout.SegmentID) (needs bool) {
	if s, ok := pl.view.Segment(id); ok {
		_, needs = pl.healthOf(&s)
	}
	return needs
}

// reachable reports whether shards on a device can be read now.
func (pl *plan) reachable(d *state.Device) bool {
	server, _ := pl.view.Server(d.Server)
	return d.State != state.DeviceDead && d.State != state.DeviceDown && server.Up && !pl.unresponsive(server.ID)
}
