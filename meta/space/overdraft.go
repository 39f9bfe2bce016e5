package space

import (
	"maps"
	"math"
	"time"

	"strake/files"
	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/state"
)

// A node of a file system accepts writes before it stores them. If its data volume is then refused a segment, the
// node asks for an overdraft, which lets the volume use a margin: the first part of the emergency reserve, and some
// space beyond the tenant's quota. The leader keeps overdrafts only in memory.

const (
	// leastMargin is the margin of a quota that is smaller than this. A larger quota has a margin of its own size.
	leastMargin = 1 << 30
	// overdraftStep is how much of the margin a volume sees at once. It keeps the segments short, because new
	// writes can use what is left of them.
	overdraftStep = 16 << 20
)

// overdrafts is guarded by Governor.mu.
type overdrafts struct {
	until map[layout.VolumeID]time.Time
	// ceilings has the stored bytes at which a tenant's margin ends, for as long as the tenant is over its quota.
	ceilings map[string]int64
}

func newOverdrafts() overdrafts {
	return overdrafts{until: map[layout.VolumeID]time.Time{}, ceilings: map[string]int64{}}
}

// Overdraw lets a data volume use the margin for files.OverdraftTime.
func (g *Governor) Overdraw(view *state.View, v *state.Volume) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.overdrafts.until[v.ID] = g.now().Add(files.OverdraftTime)
	quota, stored := storedAgainstQuota(view, v.Tenant)
	if _, known := g.overdrafts.ceilings[v.Tenant]; !known && quota > 0 {
		g.overdrafts.ceilings[v.Tenant] = max(quota, stored) + max(quota, leastMargin)
	}
}

// overdraws reports whether a volume may use the margin now. The caller holds g.mu.
func (g *Governor) overdraws(id layout.VolumeID) bool { return g.now().Before(g.overdrafts.until[id]) }

// addMargin raises a tenant's quota for a volume that may use the margin. The caller holds g.mu.
func (g *Governor) addMargin(view *state.View, tenant string, q *govern.Quota) {
	if _, stored := storedAgainstQuota(view, tenant); stored < g.overdrafts.ceilings[tenant] {
		q.Left = max(q.Left, q.Pool.Reserved+overdraftStep)
	}
}

// forgetOverdrafts drops the overdrafts that have ended, and renews the margins of the tenants that are within their
// quotas again. The caller holds g.mu.
func (g *Governor) forgetOverdrafts(view *state.View) {
	maps.DeleteFunc(g.overdrafts.until, func(id layout.VolumeID, _ time.Time) bool { return !g.overdraws(id) })
	maps.DeleteFunc(g.overdrafts.ceilings, func(tenant string, _ int64) bool {
		quota, stored := storedAgainstQuota(view, tenant)
		return quota == 0 || stored < quota
	})
}

// DataRoom returns how many bytes of data a file system can store now, without parity and without the margin.
func (g *Governor) DataRoom(view *state.View, index *state.Volume) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	free := int64(math.MaxInt64)
	for _, l := range g.limitsOf(view, govern.Volume{Tier: index.Tier, Tenant: index.Tenant, Geometry: index.Geometry}, 0).List {
		if l.Refuses(index.Geometry) {
			return 0
		}
		free = min(free, l.Free)
	}
	return uint64(free) / uint64(index.Geometry.Shards()) * uint64(index.Geometry.K)
}
