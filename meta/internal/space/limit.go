package space

import (
	"strake/internal/layout"
	"strake/internal/room/govern"
	"strake/meta/state"
	"strake/meta/state/tenant"
)

// limits returns a volume's limits. The caller holds g.mu.
func (g *Governor) limits(view *state.View, v *state.Volume) *govern.Limits {
	return g.limitsWith(view, v, g.released(view, v))
}

// limitsWith is limits as if so much of the emergency reserve were released.
func (g *Governor) limitsWith(view *state.View, v *state.Volume, release govern.Release) *govern.Limits {
	s := g.survey(view)
	volume := govern.Volume{ID: v.ID, Epoch: writerEpoch(v), Tier: v.Tier, Tenant: v.Tenant, Geometry: v.Geometry, Release: release}
	if unused, reserved := s.unused[v.ID]; reserved {
		volume.Slack, volume.Unused, volume.UnusedQuota = int64(slack(v.SizeBytes)), unused.tier, unused.quota
	}
	return govern.LimitsOf(volume, &s.tiers[v.Tier], g.quota(s, view, v.Tenant))
}

// quota returns a tenant's stored quota, or nil if it has none. The caller holds g.mu.
func (g *Governor) quota(s *survey, view *state.View, name string) *govern.Quota {
	record, _ := tenant.Records.Get(view, name)
	if record.QuotaStored == 0 {
		return nil
	}
	bytes, usage := min(record.QuotaStored, layout.MaxVolumeBytes), view.Usage(name)
	q := &govern.Quota{Pool: s.pools[govern.Scope{Tenant: name}], Slack: int64(slack(bytes)),
		Left: int64(bytes) - int64(usage.StoredBytes+usage.ReservedBytes)}
	if q.Left-q.Pool.Reserved < q.Slack { // Only near the quota is it worth reading the tenant's volumes.
		u := g.uncharged(s, view, name)
		q.Pool.Garbage += u.garbage
		q.Left += u.copies
	}
	return q
}

// uncharged is what a tenant stores without being charged for it, and no collector reports.
type uncharged struct{ garbage, copies int64 }

// uncharged reads a tenant's volumes, once for each survey. The caller holds g.mu.
func (g *Governor) uncharged(s *survey, view *state.View, name string) uncharged {
	u, known := s.uncharged[name]
	if known {
		return u
	}
	restored := copies{}
	for v := range branches(view, name) {
		isCopy := restored.add(view, v)
		_, reported := g.core.Last(v.ID, writerEpoch(v))
		if !isCopy && !reported && !v.Purged && view.FrozenSeq(v.ID) == 0 {
			u.garbage += int64(v.Garbage())
		}
	}
	u.copies = int64(restored.uncharged(view, name))
	s.uncharged[name] = u
	return u
}

// needed returns how much of its reservation a volume uses: what its live blocks take, without those
// that snapshots hold, since overwriting them frees nothing. The caller holds g.mu.
func (g *Governor) needed(view *state.View, v *state.Volume) int64 {
	bytes := int64(v.StoredBytes - v.RetiredBytes - v.Garbage())
	if r, ok := g.core.Last(v.ID, writerEpoch(v)); ok {
		bytes = r.Needed
	}
	now := unheld{frozen: view.FrozenSeq(v.ID), stored: v.StoredBytes, root: v.Root.Number}
	if now.frozen == 0 {
		return bytes
	}
	if last := g.unheld[v.ID]; last.frozen == now.frozen && last.stored == now.stored && last.root == now.root {
		now = last
	} else {
		for s := range view.AllOfVolume(v.ID) {
			if sealed(s) && !s.Map && s.Retired == 0 && s.Seal.First > now.frozen {
				now.bytes += s.Seal.StoredBytes()
			}
		}
		g.unheld[v.ID] = now
	}
	return min(bytes, int64(now.bytes+v.ReservedBytes))
}

// unheld caches what a volume stores in sealed segments that no snapshot holds.
type unheld struct {
	frozen        layout.Seq
	root          layout.RootNumber
	stored, bytes uint64
}
