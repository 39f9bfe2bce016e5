package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// dropUnopened drops segments whose shards were not created in time. If the creation succeeds later, OpenSegments is
// refused, so no writer ever learns of them.
func (pl *plan) dropUnopened() {
	page, more := pl.view.Allocated(pl.p.allocatedAfter, pl.p.limits.Scan)
	for _, s := range page {
		pl.p.allocatedAfter = s.ID
		if pl.p.allocated.observe(s.ID, pl.now) >= pl.p.limits.CreateWithin {
			pl.add(GiveBack{Segment: s.ID})
		}
	}
	if !more {
		pl.p.allocatedAfter = 0
		pl.p.allocated.endPass()
	}
}

// finalizes sends seals to shards once every device of a segment is up or dead. A segment that has lost a shard does
// not wait for its other devices, because it can't be rebuilt until it is finalized. Its unreachable shards are then
// marked lost. A segment with fewer than k reachable shards can't be verified, and waits for servers to return.
func (pl *plan) finalizes() {
	if pl.full(kindFinalize) {
		return // resume from the same position
	}
	page, more := pl.view.Unfinalized(pl.p.unfinalizedAfter, pl.p.limits.Scan)
	for _, s := range page {
		if pl.full(kindFinalize) {
			return
		}
		pl.p.unfinalizedAfter = s.ID
		if !pl.view.Needed(&s) {
			continue // its volume was purged
		}
		if shards, all := pl.shards(&s); (all || pl.endangered(&s)) && len(shards) >= int(s.Geometry.K) {
			pl.add(Finalize{Segment: s.ID, Shards: shards})
		}
	}
	if !more {
		pl.p.unfinalizedAfter = 0
	}
}

// deletes removes the shards of unreferenced segments: first those that were dropped or retired, then
// those of purged volumes.
func (pl *plan) deletes() {
	page, more := pl.view.Deletable(pl.p.deletableAfter, pl.p.limits.Scan)
	for _, s := range page {
		if pl.full(kindDelete) {
			return
		}
		pl.p.deletableAfter = s.ID
		pl.delete(&s)
	}
	if !more {
		pl.p.deletableAfter = 0
		pl.deletePurged()
	}
}

// deletePurged continues the scan of the purged volumes, with one page of one volume per plan.
func (pl *plan) deletePurged() {
	volumes, _ := pl.view.Purged(pl.p.purgedAfter, 1)
	if len(volumes) == 0 {
		pl.p.purgedAfter, pl.p.purgedSegment = 0, 0
		return
	}
	id := volumes[0].ID
	page, more := pl.view.SegmentsOfVolume(id, pl.p.purgedSegment, pl.p.limits.Scan)
	for _, s := range page {
		if pl.full(kindDelete) {
			return
		}
		pl.p.purgedSegment = s.ID
		if !pl.view.Needed(&s) { // otherwise a snapshot that other branches depend on still needs it
			pl.delete(&s)
		}
	}
	if !more {
		pl.p.purgedAfter, pl.p.purgedSegment = id, 0
	}
}

// frees looks for retired segments that only removed snapshots needed. It issues one step for each volume per plan.
func (pl *plan) frees() {
	page, _ := pl.view.Freeing(0, pl.p.limits.InFlight)
	for _, v := range page {
		pl.add(Free{Volume: v.ID})
	}
}

// delete issues the deletion of a segment's reachable shards. It waits briefly for a server that is down, since most
// return soon. A server that returns later removes its shard as an orphan. Otherwise, one unavailable server would
// block all reclaiming of space in a cell of k+m servers.
func (pl *plan) delete(s *state.Segment) {
	shards, all := pl.shards(s)
	if !all && !pl.othersGone(s, shards) {
		return
	}
	t := Delete{Segment: s.ID, Shards: shards}
	if pl.failures(t) > 0 { // A faulty link must not block the reclaiming of space either.
		t.Shards = slices.DeleteFunc(shards, func(sh Shard) bool { return pl.faultyLink(sh.Server) })
	}
	pl.add(t)
}

// othersGone reports whether all of a segment's devices, except those of the given shards, are dead or have been down
// for DeleteAfter. That wait is skipped for a volume that is short of space.
func (pl *plan) othersGone(s *state.Segment, but []Shard) bool {
	after := pl.p.limits.DeleteAfter
	if v, _ := pl.view.Volume(s.Volume); pl.p.short(&v) {
		after = 0
	}
	for i, place := range s.Placements {
		if slices.ContainsFunc(but, func(sh Shard) bool { return int(sh.Index) == i }) {
			continue
		}
		d, _ := pl.view.Device(place.Device)
		since, gone := pl.p.down.since[place.Device]
		if d.State != state.DeviceDead && !(gone && pl.now-since >= after) {
			return false
		}
	}
	return true
}

// endangered reports whether a shard of the segment is on a dead device.
func (pl *plan) endangered(s *state.Segment) bool {
	return slices.ContainsFunc(s.Placements, func(p state.Placement) bool {
		d, _ := pl.view.Device(p.Device)
		return d.State == state.DeviceDead
	})
}

// shards returns the reachable shards of a segment, and skips those on dead devices. It includes shards that are
// marked lost, because most of their bytes may be good and fewer than k may remain without them. all is false if a
// shard is unreachable on a device that is not dead.
func (pl *plan) shards(s *state.Segment) (shards []Shard, all bool) {
	all = true
	for i, place := range s.Placements {
		d, _ := pl.view.Device(place.Device)
		if d.State == state.DeviceDead {
			continue
		}
		if server, _ := pl.view.Server(d.Server); !server.Up || d.State == state.DeviceDown || pl.unresponsive(server.ID) {
			all = false
			continue
		}
		shards = append(shards, Shard{Index: layout.ShardIndex(i), Server: d.Server, Placement: place})
	}
	return shards, all
}
