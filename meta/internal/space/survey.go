package space

import (
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// maxPending limits the segments on their way out that a survey counts.
const maxPending = 256

// scope is a set of volumes that compete for space: those of a tier, or of a tenant with a quota.
type scope struct {
	tier   layout.Tier
	tenant string // empty for a tier
}

func (s scope) has(v *state.Volume) bool {
	return s.tenant == v.Tenant || s.tenant == "" && s.tier == v.Tier
}

// pool adds up a scope, in bytes with parity.
type pool struct {
	coming      int64 // about to be freed
	garbage     int64 // by the collectors' reports
	reclaimable int64 // of that
	largest     int64 // the most that one volume can reclaim
	reserved    int64 // for volumes that have not used it yet

	// Of a tier only.
	devices     int64
	unheard     int64 // of free, on devices without a heartbeat in this term, which may have much less
	overdrawn   int64 // what devices hold beyond the limit for data
	servers     int
	down        int64 // on devices that are down, and have not been given up
	total, free int64 // free is what data may take
}

// dataShards returns the k that the tier's servers allow a new segment.
func (p *pool) dataShards(g layout.Geometry) uint32 {
	if p.servers <= int(g.M) { // a cell of one server, or one that takes no writes
		return uint32(g.K)
	}
	return uint32(min(int(g.K), p.servers-int(g.M)))
}

// survey has the pools of all scopes at one moment.
type survey struct {
	pools     map[scope]*pool
	unused    map[layout.VolumeID]unusedReservation
	uncharged map[string]uncharged // filled on demand, under Governor.mu
}

// unusedReservation is what a volume may still need of its tier, and of its tenant's quota.
type unusedReservation struct{ tier, quota int64 }

func (s *survey) pool(of scope) pool {
	if p := s.pools[of]; p != nil {
		return *p
	}
	return pool{}
}

func (s *survey) change(of scope, change func(*pool)) {
	if s.pools[of] == nil {
		s.pools[of] = &pool{}
	}
	change(s.pools[of])
}

// count changes the pools of a volume's tier and tenant.
func (s *survey) count(v *state.Volume, change func(*pool)) {
	s.change(scope{tier: v.Tier}, change)
	s.change(scope{tenant: v.Tenant}, change)
}

// survey returns a recent survey; see fleet.Summary. The caller holds g.mu.
func (g *Governor) survey(view *state.View) *survey {
	return g.summary.Get(view, g.store.Runtime.Now(), func() *survey {
		s := &survey{pools: map[scope]*pool{}, unused: map[layout.VolumeID]unusedReservation{}, uncharged: map[string]uncharged{}}
		g.countDevices(s, view)
		countPending(s, view)
		g.countReports(s, view)
		g.countReservations(s, view)
		return s
	})
}

func (g *Governor) countDevices(s *survey, view *state.View) {
	type member struct {
		tier   layout.Tier
		server layout.ServerID
	}
	seen := map[member]bool{}
	for _, d := range placement.Of(view, g.alive.Present, g.alive.Usage).Devices {
		usable := d.State == state.DeviceUp || d.State == state.DeviceLimping
		if usable && !d.Up || d.State == state.DeviceDown {
			g.downAt[d.Tier] = g.store.Runtime.Now()
			s.change(scope{tier: d.Tier}, func(p *pool) { p.down += int64(d.Total) })
		}
		if !usable || !d.Up {
			continue
		}
		if m := (member{d.Tier, d.Server}); !seen[m] {
			seen[m] = true
			s.change(scope{tier: d.Tier}, func(p *pool) { p.servers++ })
		}
		free := int64(d.Free()) - int64(layout.ForData.Kept(d.Total))
		s.change(scope{tier: d.Tier}, func(p *pool) {
			p.devices, p.total, p.free = p.devices+1, p.total+int64(d.Total), p.free+max(free, 0)
			p.overdrawn += max(-free, 0)
			if _, heard := g.alive.Stats(d.ID); !heard {
				p.unheard += max(free, 0)
			}
		})
	}
}

// countPending counts the segments that wait to be deleted, and the unused ends of those that
// wait to be finalized.
func countPending(s *survey, view *state.View) {
	deletable, _ := view.Deletable(0, maxPending)
	for i := range deletable {
		v, _ := view.Volume(deletable[i].Volume)
		s.change(scope{tier: v.Tier}, func(p *pool) { p.coming += charged(&deletable[i]) })
		s.change(scope{tenant: v.Tenant}, func(p *pool) { p.coming += int64(deletable[i].Seal.StoredBytes()) })
	}
	unfinalized, _ := view.Unfinalized(0, maxPending)
	for i := range unfinalized {
		v, _ := view.Volume(unfinalized[i].Volume)
		s.change(scope{tier: v.Tier}, func(p *pool) { p.coming += charged(&unfinalized[i]) - int64(unfinalized[i].Seal.StoredBytes()) })
	}
}

// charged returns what a segment takes on its devices.
func charged(s *state.Segment) int64 {
	if s.State == state.Finalized {
		return int64(s.Seal.StoredBytes())
	}
	return int64(s.ShardLength) * int64(s.Geometry.Shards())
}

// countReports also drops the reports of writers that are gone. The order does not matter.
func (g *Governor) countReports(s *survey, view *state.View) {
	for id, r := range g.reports {
		v, ok := view.Volume(id)
		if !ok || !r.current(&v) {
			delete(g.reports, id)
			continue
		}
		s.count(&v, func(p *pool) {
			p.garbage, p.reclaimable, p.largest = p.garbage+r.garbage, p.reclaimable+r.reclaimable, max(p.largest, r.reclaimable)
		})
	}
}

func (g *Governor) countReservations(s *survey, view *state.View) {
	for v, settings := range Settled(view) {
		if !settings.Reserved {
			continue
		}
		used := g.needed(view, v)
		unused := unusedReservation{max(0, int64(Reservation(v.SizeBytes, v.Geometry))-used), max(0, int64(withParity(v))-used)}
		s.unused[v.ID] = unused
		s.change(scope{tier: v.Tier}, func(p *pool) { p.reserved += unused.tier })
		s.change(scope{tenant: v.Tenant}, func(p *pool) { p.reserved += unused.quota })
	}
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
		if _, reported := g.reports[v.ID]; !restored.add(view, v) && !reported && !v.Purged && view.FrozenSeq(v.ID) == 0 {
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
	if r, ok := g.reports[v.ID]; ok {
		bytes = r.needed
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
