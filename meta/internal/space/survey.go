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
	// maxPending limits the segments on their way out that a survey counts.
	maxPending = 256
	// maxPurgedScan limits the segments of purged volumes that one answer reads.
	maxPurgedScan = 1 << 16
)

// survey is the state of all scopes at one moment. Governor.mu guards it, because some of it is
// filled on demand.
type survey struct {
	pools     map[govern.Scope]govern.Pool
	tiers     [len(layout.Tiers)]govern.Tier
	unused    map[layout.VolumeID]unusedReservation
	uncharged map[string]uncharged
}

// unusedReservation is what a volume may still need of its tier, and of its tenant's quota.
type unusedReservation struct{ tier, quota int64 }

// survey returns a recent survey; see fleet.Summary. The caller holds g.mu.
func (g *Governor) survey(view *state.View) *survey {
	return g.summary.Get(view, g.now(), func() *survey {
		s := &survey{unused: map[layout.VolumeID]unusedReservation{}, uncharged: map[string]uncharged{}}
		s.pools = g.core.Pools(func(id layout.VolumeID) layout.Epoch {
			v, _ := view.Volume(id)
			return writerEpoch(&v)
		})
		cluster := g.cluster(view)
		coming := s.countPending(view, cluster)
		g.countReservations(s, view)
		for _, tier := range layout.Tiers {
			s.tiers[tier].Pool = s.pools[govern.Scope{Tier: tier}]
			g.countDevices(&s.tiers[tier], cluster, tier, coming)
		}
		return s
	})
}

// add adds to the pools of a volume's tier and tenant.
func (s *survey) add(v *state.Volume, ofTier, ofTenant govern.Pool) {
	for i, more := range []govern.Pool{ofTier, ofTenant} {
		scope := scopesOf(v)[i]
		p := s.pools[scope]
		p.Coming += more.Coming
		p.Reserved += more.Reserved
		s.pools[scope] = p
	}
}

// countDevices describes the devices of a tier. coming is what countPending has returned.
func (g *Governor) countDevices(t *govern.Tier, cluster placement.Cluster, tier layout.Tier, coming map[layout.DeviceID]int64) {
	cell := TierOf(cluster, tier)
	t.Cell.Devices, t.Cell.Single = cell.Devices, cell.Single
	withDown := fit.Cell{Devices: slices.Clone(cell.Devices), Single: cell.Single}
	if w := &g.work.tiers[tier]; w.finishes {
		t.Work = &govern.Work{Loads: w.loads, Grows: len(w.growth) > 0}
	}
	i := 0 // in cell.Devices, which has the order of the cluster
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
			if len(coming) > 0 {
				t.Coming = append(t.Coming, coming[d.ID])
			}
			if t.Work != nil {
				t.Work.Takes = append(t.Work.Takes, g.work.takes[d.ID])
			}
			i++
		}
	}
	t.Servers = withDown.Servers()
}

// countPending counts the segments that wait to be deleted, and the unused ends of those that wait
// to be finalized. It returns what each device gets back without waiting for a server that is down.
func (s *survey) countPending(view *state.View, cluster placement.Cluster) map[layout.DeviceID]int64 {
	down, coming := map[layout.DeviceID]bool{}, map[layout.DeviceID]int64{}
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
				coming[p.Device] += ofShard(segment, i)
			}
		}
		v, _ := view.Volume(segment.Volume)
		s.add(&v, govern.Pool{Coming: bytes}, govern.Pool{Coming: int64(ofTenant)})
	}
	deletable, _ := view.Deletable(0, maxPending)
	for i := range deletable {
		count(&deletable[i], charged, deletable[i].Seal.StoredBytes())
	}
	unfinalized, _ := view.Unfinalized(0, maxPending)
	for i := range unfinalized {
		count(&unfinalized[i], unusedEnd, 0)
	}
	return coming
}

// charged returns what a shard takes of its device.
func charged(s *state.Segment, shard int) int64 {
	if s.State == state.Finalized {
		return int64(s.Seal.Shards[shard].Length)
	}
	return int64(s.ShardLength)
}

// unusedEnd returns what finalizing a sealed shard frees.
func unusedEnd(s *state.Segment, shard int) int64 {
	return int64(s.ShardLength - s.Seal.Shards[shard].Length)
}

func (g *Governor) countReservations(s *survey, view *state.View) {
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

// freeing reports whether removed snapshots or purged volumes have left segments that are not
// listed as deletable, or more are listed than a survey counts.
func freeing(view *state.View, of govern.Scope) bool {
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
