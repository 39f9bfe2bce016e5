package space

import (
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/govern"
	"strake/meta/state"
)

// limits returns a volume's limits. The caller holds g.mu.
func (g *Governor) limits(view *state.View, v *state.Volume) *govern.Limits {
	return g.limitsWith(view, v, g.released(view, v))
}

// LacksHeadroom reports whether a volume has less room, in its tier or in its tenant's quota, than collectors try to keep.
func (g *Governor) LacksHeadroom(view *state.View, v *state.Volume) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.limits(view, v).Tightest().Level() >= backpressure.Short
}

// limitsWith is limits as if the given part of the emergency reserve were released.
func (g *Governor) limitsWith(view *state.View, v *state.Volume, release govern.Release) *govern.Limits {
	return g.limitsOf(view, govern.Volume{ID: v.ID, Epoch: writerEpoch(v), Tier: v.Tier, Tenant: v.Tenant, Geometry: v.Geometry,
		Release: release, Index: v.IsIndex(), Rewriting: v.FormerSegments > 0}, v.SizeBytes)
}

// limitsOf fills in the reservation of a volume of the given size, and returns the volume's limits. The
// caller holds g.mu.
func (g *Governor) limitsOf(view *state.View, v govern.Volume, size uint64) *govern.Limits {
	s := g.usageSummary(view)
	if unused, reserved := s.unused[v.ID]; reserved {
		v.Slack, v.Unused, v.UnusedQuota = int64(slack(size)), unused.tier, unused.quota
	}
	quota := g.quota(s, view, v.Tenant)
	if quota != nil && g.overdraws(v.ID) {
		g.addMargin(view, v.Tenant, quota)
	}
	return govern.LimitsOf(v, &s.tiers[v.Tier], quota)
}

// storedAgainstQuota returns a tenant's stored quota, which is 0 if it has none, and the bytes that its segments take.
func storedAgainstQuota(view *state.View, name string) (quota, stored int64) {
	record, _ := state.Tenants.Get(view, name)
	usage := view.Usage(name)
	return int64(min(record.QuotaStored, layout.MaxVolumeBytes)), int64(usage.StoredBytes + usage.ReservedBytes)
}

// quota returns a tenant's stored quota, or nil if it has none. The caller holds g.mu.
func (g *Governor) quota(s *usageSummary, view *state.View, name string) *govern.Quota {
	bytes, stored := storedAgainstQuota(view, name)
	if bytes == 0 {
		return nil
	}
	q := &govern.Quota{Pool: s.pools[govern.Scope{Tenant: name}], Slack: int64(slack(uint64(bytes))), Left: bytes - stored}
	if q.Left-q.Pool.Reserved < q.Slack { // Reading the tenant's volumes is worthwhile only near the quota.
		u := g.uncharged(s, view, name)
		q.Pool.Garbage += u.garbage
		q.Left += u.copies
	}
	return q
}

// uncharged is what a tenant stores without being charged for it, apart from the garbage that collectors
// report.
type uncharged struct{ garbage, copies int64 }

// uncharged reads a tenant's volumes, once for each usageSummary. The caller holds g.mu.
func (g *Governor) uncharged(s *usageSummary, view *state.View, name string) uncharged {
	u, known := s.uncharged[name]
	if known {
		return u
	}
	restored := copies{}
	for v := range branches(view, name) {
		isCopy := restored.add(view, v)
		_, reported := g.core.Last(v.ID, writerEpoch(v))
		if !isCopy && !reported && !v.Purged && view.FrozenSeq(v.ID) == 0 {
			u.garbage += int64(g.garbage(view, v))
		}
	}
	u.copies = int64(restored.uncharged(view, name))
	s.uncharged[name] = u
	return u
}
