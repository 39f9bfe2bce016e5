package space

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/internal/space/govern"
	"strake/meta/placement"
	"strake/meta/state"
)

const (
	// maxPending limits the deletable segments, and the unfinalized ones, that a usageSummary counts.
	maxPending = 256
	// maxPurgedScan limits the segments of purged volumes that one call of hasUncountedDeletions reads.
	maxPurgedScan = 1 << 16
)

// usageSummary is the space usage of all tiers and tenants at one moment. Governor.mu guards it, because some of it is
// filled on demand.
type usageSummary struct {
	pools     map[govern.Scope]govern.Pool
	tiers     [len(layout.Tiers)]govern.Tier
	unused    map[layout.VolumeID]unusedReservation
	uncharged map[string]uncharged
}

// unusedReservation is what a volume may still need of its tier, and of its tenant's quota.
type unusedReservation struct{ tier, quota int64 }

// usageSummary returns a recent summary, which may be cached; see fleet.Summary. The caller holds g.mu.
func (g *Governor) usageSummary(view *state.View) *usageSummary {
	return g.summary.Get(view, g.now(), func() *usageSummary {
		s := &usageSummary{unused: map[layout.VolumeID]unusedReservation{}, uncharged: map[string]uncharged{}}
		s.pools = g.core.Pools(func(id layout.VolumeID) layout.Epoch {
			v, _ := view.Volume(id)
			return writerEpoch(&v)
		})
		cluster := g.cluster(view)
		pendingFree := s.countPending(view, cluster)
		g.countReservations(s, view)
		for _, tier := range layout.Tiers {
			s.tiers[tier].Pool = s.pools[govern.Scope{Tier: tier}]
			g.countDevices(&s.tiers[tier], cluster, tier, pendingFree)
		}
		g.countDead(s, view)
		return s
	})
}

// add adds pending frees and reservations to the pools of a volume's tier and tenant.
func (s *usageSummary) add(v *state.Volume, ofTier, ofTenant govern.Pool) {
	for i, more := range []govern.Pool{ofTier, ofTenant} {
		scope := scopesOf(v)[i]
		p := s.pools[scope]
		p.Coming += more.Coming
		p.Reserved += more.Reserved
		s.pools[scope] = p
	}
}

// countDevices records the devices of a tier in t. pendingFree is the result of countPending.
func (g *Governor) countDevices(t *govern.Tier, cluster placement.Cluster, tier layout.Tier, pendingFree map[layout.DeviceID]int64) {
	cell := TierOf(cluster, tier)
	t.Cell.Devices, t.Cell.Single = cell.Devices, cell.Single
	withDown := fit.Cell{Devices: slices.Clone(cell.Devices), Single: cell.Single}
	if w := &g.work.tiers[tier]; w.finishes {
		t.Work = &govern.Work{Loads: w.loads, Grows: len(w.growth) > 0}
	}
	i := 0 // index in cell.Devices, which is in the same order as the cluster
	for _, d := range cluster.Devices {
		switch {
		case d.Tier != tier || d.State == state.DeviceDraining:
		case !d.Up || d.State == state.DeviceDown:
			g.core.SawDown(g.now(), tier)
			t.Down += int64(d.Total)
			withDown.Devices = append(withDown.Devices, fit.Device{Server: d.Server})
		default:
			// A device without a heartbeat in this term may have much less free than its record says.
			if _, heard := g.alive.Stats(d.ID); !heard && t.Pool.Reserved > 0 {
				cell.Devices[i].Free = 0
			}
			if len(pendingFree) > 0 {
				t.Coming = append(t.Coming, pendingFree[d.ID])
			}
			if t.Work != nil {
				t.Work.Takes = append(t.Work.Takes, g.work.takes[d.ID])
			}
			i++
		}
	}
	t.Servers = withDown.Servers()
}

// countDead records the devices that were declared dead because their servers are down. Their return adds room like
// that of any device which is down, so writers wait for them too.
func (g *Governor) countDead(s *usageSummary, view *state.View) {
	for d := range view.AllDevices() {
		if d.State != state.DeviceDead || !placement.Away(view, &d) {
			continue
		}
		g.core.SawDown(g.now(), d.Tier)
		if t := &s.tiers[d.Tier]; view.Empty(d.ID) {
			t.Rebuilt += int64(d.Total)
		} else {
			t.Down += int64(d.Total)
		}
	}
}

// countPending counts the segments that wait to be deleted, and the unused tails of those that wait
// to be finalized. It returns the bytes that each device frees without waiting for a server that is down.
func (s *usageSummary) countPending(view *state.View, cluster placement.Cluster) map[layout.DeviceID]int64 {
	down, pendingFree := map[layout.DeviceID]bool{}, map[layout.DeviceID]int64{}
	for _, d := range cluster.Devices {
		if !d.Up || d.State == state.DeviceDown {
			down[d.ID] = true
		}
	}
	count := func(segment *state.Segment, ofShard func(*state.Segment, int) int64, ofTenant uint64) {
		delayed := slices.ContainsFunc(segment.Placements, func(p state.Placement) bool { return down[p.Device] })
		var bytes int64
		for i, p := range segment.Placements {
			bytes += ofShard(segment, i)
			if !delayed {
				pendingFree[p.Device] += ofShard(segment, i)
			}
		}
		v, _ := view.Volume(segment.Volume)
		s.add(&v, govern.Pool{Coming: bytes}, govern.Pool{Coming: int64(ofTenant)})
	}
	deletable, _ := view.Deletable(0, maxPending)
	for i := range deletable {
		count(&deletable[i], allocatedBytes, deletable[i].Seal.StoredBytes())
	}
	unfinalized, _ := view.Unfinalized(0, maxPending)
	for i := range unfinalized {
		count(&unfinalized[i], tailBytes, 0)
	}
	return pendingFree
}

// allocatedBytes returns the space that a shard occupies on its device.
func allocatedBytes(s *state.Segment, shard int) int64 {
	if s.State == state.Finalized {
		return int64(s.Seal.Shards[shard].Length)
	}
	return int64(s.ShardLength)
}

// tailBytes returns the space that finalizing a sealed shard frees.
func tailBytes(s *state.Segment, shard int) int64 {
	return int64(s.ShardLength - s.Seal.Shards[shard].Length)
}

func (g *Governor) countReservations(s *usageSummary, view *state.View) {
	for v, settings := range Settled(view) {
		if !settings.Reserved {
			continue
		}
		used := g.needed(view, v)
		unused := unusedReservation{max(0, int64(Reservation(v.SizeBytes, v.Geometry))-used), max(0, int64(withParity(v))-used)}
		s.unused[v.ID] = unused
		s.add(v, govern.Pool{Reserved: unused.tier}, govern.Pool{Reserved: unused.quota})
		cell := &s.tiers[v.Tier].Cell
		cell.Promised = append(cell.Promised, fit.Load{Geometry: v.Geometry, Bytes: uint64(unused.tier)})
	}
}

// hasUncountedDeletions reports whether more space will be freed than a usageSummary counts. Either more than
// maxPending segments are deletable, or removed snapshots or purged volumes have left segments that are not listed as
// deletable yet.
func hasUncountedDeletions(view *state.View, of govern.Scope) bool {
	if _, uncounted := view.Deletable(0, maxPending); uncounted {
		return true
	}
	volumes, _ := view.Freeing(0, state.MaxPage)
	for i := range volumes {
		if inScope(&volumes[i], of) {
			return true
		}
	}
	volumes, _ = view.Purged(0, state.MaxPage)
	scanned := 0
	for i := range volumes {
		if !inScope(&volumes[i], of) {
			continue
		}
		for s := range view.AllOfVolume(volumes[i].ID) {
			scanned++
			if scanned > maxPurgedScan || !view.Needed(s) {
				return scanned <= maxPurgedScan
			}
		}
	}
	return false
}
