package space

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
)

// change is what an operator asks for. The zero value changes nothing.
type change struct {
	// volumes lists the changed volumes with their requested size, geometry and tier. The geometry and tier
	// also apply to their branches from before a rollback, and to a file system's data volumes.
	volumes []state.Volume
	// leaving are the devices that are to be drained or removed.
	leaving []layout.DeviceID
	// waits says that the change may wait for the servers that are down, so their space counts.
	waits bool
}

// forecast is a cell as it will be once a change and all work that was accepted before it are done:
// garbage is collected, shards have left their devices, and data has its geometry and its tier.
type forecast struct {
	g       *Governor
	view    *state.View
	change  change
	cluster placement.Cluster
	usedNow []uint64 // by device of the cluster

	garbage [len(layout.Tiers)]uint64
	// moving is the data that will be written again. The cluster no longer holds its shards.
	moving [len(layout.Tiers)][]fit.Load
	// added is the part of moving by which changes of geometry make data larger.
	added [len(layout.Tiers)][]fit.Load
	// left is the remaining work: the bytes in segments that will be rewritten, and on draining devices.
	left uint64
	// growth is the factor by which the stored bytes of a branch change. A branch that is not rewritten has no entry.
	growth map[layout.VolumeID]float64
	// unplaceable is the bytes on draining devices for which no other device has room.
	unplaceable uint64
}

func (g *Governor) forecast(view *state.View, c change) *forecast {
	f := &forecast{g: g, view: view, change: c, cluster: g.cluster(view), growth: map[layout.VolumeID]float64{}}
	for i := range f.cluster.Devices {
		d := &f.cluster.Devices[i]
		d.Up = d.Up || c.waits
		if slices.Contains(c.leaving, d.ID) {
			d.State = state.DeviceDraining
		}
		if d.State == state.DeviceDraining {
			f.left += d.Used
		}
		f.usedNow = append(f.usedNow, d.Used)
	}
	receiving := receivingTiers(view, f.cluster)
	for was := range branches(view, "") {
		v := f.planned(was)
		if v.FormerSegments > 0 || v.Geometry != was.Geometry || v.Tier != was.Tier || receiving[v.Tier] {
			f.rewrite(was, &v)
		} else {
			f.garbage[v.Tier] += g.freeable(view, was)
		}
	}
	f.cluster, f.unplaceable = evacuate(f.cluster, f.leavingShards())
	return f
}

// planned returns a branch with the geometry and the tier that the change gives it.
func (f *forecast) planned(was *state.Volume) state.Volume {
	v := *was
	for _, want := range f.change.volumes {
		if v.ID == want.ID {
			v.SizeBytes = want.SizeBytes
		}
		if v.FamilyID() != want.FamilyID() && v.FileSystem.Of != want.ID {
			continue
		}
		v.Tier = want.Tier
		if v.Geometry != want.Geometry { // as state.SetGeometry records it
			v.LeasedK, v.ReshapedAt = v.Geometry.K, f.view.LastSegment()
			v.Geometry = want.Geometry
		}
	}
	return v
}

// receivingTiers marks the tiers whose volumes store more than their devices hold, because data is on
// its way there. The other tiers then need no scan of all segments.
func receivingTiers(view *state.View, cluster placement.Cluster) (receiving [len(layout.Tiers)]bool) {
	if !view.Tiered() {
		return receiving
	}
	var missing [len(layout.Tiers)]int64
	for v := range branches(view, "") {
		missing[v.Tier] += int64(v.StoredBytes)
	}
	for _, d := range cluster.Devices {
		missing[d.Tier] -= int64(d.Used)
	}
	for tier, bytes := range missing {
		receiving[tier] = bytes > 0
	}
	return receiving
}

// rewrite takes the segments of a branch off their devices if they have another geometry or tier than v,
// and counts their live data as moving.
func (f *forecast) rewrite(was, v *state.Volume) {
	stored := float64(max(was.StoredBytes, 1))
	live := 1 - min(1, float64(f.g.freeable(f.view, was))/stored)
	moving := map[layout.Geometry]uint64{}
	var before, after uint64
	for s := range f.view.AllOfVolume(v.ID) {
		if !sealed(s) || !f.view.Needed(s) || !f.rewrites(v, s) {
			continue
		}
		load := fit.Load{Geometry: s.Geometry, Bytes: s.Seal.StoredBytes()}
		before += load.Bytes
		if v.HasFormerGeometry(s) {
			load = load.As(v.Geometry)
		}
		after += load.Bytes
		moving[load.Geometry] += uint64(live * float64(load.Bytes))
		f.release(s)
	}
	for geometry, bytes := range moving { // the order does not matter
		f.moving[v.Tier] = append(f.moving[v.Tier], fit.Load{Geometry: geometry, Bytes: bytes})
	}
	if after > before {
		f.added[v.Tier] = append(f.added[v.Tier], fit.Load{Geometry: v.Geometry, Bytes: uint64(live * float64(after-before))})
	}
	f.left += before
	f.garbage[was.Tier] += uint64((1 - live) * float64(less(was.StoredBytes, before)))
	f.growth[v.ID] = 1 + (float64(after)-float64(before))/stored
}

// rewrites reports whether all shards of a segment of v will be written again.
func (f *forecast) rewrites(v *state.Volume, s *state.Segment) bool {
	return v.HasFormerGeometry(s) || f.view.OffTier(s, v.Tier) != 0
}

// release frees the shards of a sealed segment.
func (f *forecast) release(s *state.Segment) {
	for i, p := range s.Placements {
		if d := deviceIn(f.cluster, p.Device); d != nil {
			d.Used = less(d.Used, uint64(s.Seal.Shards[i].Length))
		}
	}
}

// rewritten returns what some bytes of a branch will take in its new geometry.
func (f *forecast) rewritten(id layout.VolumeID, bytes uint64) uint64 {
	if growth, ok := f.growth[id]; ok {
		return uint64(growth * float64(bytes))
	}
	return bytes
}

// tier returns a tier with the space that is committed on it: data still to be moved, and unused reservations.
// It leaves out the reservation of the volume except, which may be 0.
func (f *forecast) tier(tier layout.Tier, except layout.VolumeID) fit.Cell {
	cell := TierOf(f.cluster, tier).Reclaimed(f.garbage[tier] + f.g.pendingFree(f.view, tier))
	cell.Promised = slices.Clone(f.moving[tier])
	for was, settings := range Settled(f.view) {
		v := f.planned(was)
		if !settings.Reserved || v.Tier != tier || v.ID == except {
			continue
		}
		unused := fit.Load{Geometry: v.Geometry, Bytes: less(Reservation(v.SizeBytes, v.Geometry), f.rewritten(v.ID, f.g.live(f.view, was)))}
		if len(f.change.leaving) > 0 { // its segments stay narrower if the drain leaves too few servers
			unused = unused.As(cell.Geometry(v.Geometry))
		}
		cell.Promised = append(cell.Promised, unused)
	}
	return cell
}

// Tier returns a tier as it will be once its garbage is collected, with all that has been promised of it.
func (g *Governor) Tier(view *state.View, tier layout.Tier) fit.Cell {
	return g.forecast(view, change{}).tier(tier, 0)
}
