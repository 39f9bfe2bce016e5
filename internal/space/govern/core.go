package govern

import (
	"maps"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

const (
	// shortFor is how long a [Scope] (a tier, or a tenant's quota) counts as short of space, or as being in
	// a shortage, after the last sign of it. A collector whose writes wait reports at least every 2 s.
	shortFor = 3 * time.Second
	// ReportAge is the age of a report at which a short scope asks for another. It is the
	// interval at which a busy collector reports by itself.
	ReportAge = 5 * time.Second
)

// Core holds the leader's knowledge of the collectors during one term. It is not safe for concurrent use.
type Core struct {
	reports map[layout.VolumeID]Reported
	scopes  map[Scope]*scopeState
	work    [len(layout.Tiers)]workState
	healthy [len(layout.Tiers)]healthySince
}

// Reported is the last report of a volume's collector.
type Reported struct {
	backpressure.Report
	At time.Time
	// FullSince is when the leader first expected no space for the volume's waiting writes. It is zero again once the
	// writer has a segment.
	FullSince time.Time

	epoch  layout.Epoch
	scopes [2]Scope
	room   int64 // the Room in the leader's answer
}

// scopeState is the recent history of a scope.
type scopeState struct {
	shortAt time.Time // when an allocation or a stuck writer last found it short
	downAt  time.Time // when one of its devices was last down
	// A shortage lasts from began until shortFor after stuckAt, the last report of a stuck writer. A writer
	// is stuck if its writes wait for space that its own collector cannot free.
	began, stuckAt time.Time
}

// shortage returns the ID of the current shortage, or 0. IDs increase, also across leaders.
func (s *scopeState) shortage(now time.Time) uint64 {
	if s == nil || now.Sub(s.stuckAt) >= shortFor {
		return 0
	}
	return uint64(s.began.UnixNano())
}

// New returns the Core of a new term.
func New() *Core {
	return &Core{reports: map[layout.VolumeID]Reported{}, scopes: map[Scope]*scopeState{}}
}

func (c *Core) scope(of Scope) *scopeState {
	if c.scopes[of] == nil {
		c.scopes[of] = &scopeState{}
	}
	return c.scopes[of]
}

// Record takes a collector's report. The caller then finds the volume's limits, which depend on
// it, and calls Answer.
func (c *Core) Record(now time.Time, id layout.VolumeID, epoch layout.Epoch, scopes [2]Scope, r backpressure.Report) {
	last, _ := c.Last(id, epoch)
	c.reports[id] = Reported{Report: r, At: now, FullSince: last.FullSince, epoch: epoch, scopes: scopes}
}

// Answer answers the report that was just recorded. If a shortage begins, the caller must wake all
// collectors in the scope of all.Refusing. If the report is stuck and the answer is not
// Reclaiming, the caller must ask KeepsWaiting.
func (c *Core) Answer(now time.Time, all *Limits) (a backpressure.Answer, shortageBegins bool) {
	v, l := &all.Volume, all.Tightest()
	own := c.reports[v.ID]
	if own.Stuck() {
		s := c.scope(all.Refusing().Scope)
		shortageBegins = s.shortage(now) == 0
		if shortageBegins {
			s.began = now
		}
		s.stuckAt, s.shortAt = now, now
	}
	a = backpressure.Answer{Room: max(l.Room, 0), Headroom: l.Headroom, DataShards: all.Tier.Cell.Geometry(v.Geometry).K,
		DownPermille: all.Tier.Down / max((all.Tier.Down+all.Tier.Size())/1000, 1), Reclaiming: own.Stuck() && c.expectsRoom(now, all)}
	for _, of := range own.scopes {
		a.Shortage = max(a.Shortage, c.scopes[of].shortage(now))
	}
	mustCollect := l.mustCollect(own.Reclaimable)
	a.Unpaced = !mustCollect && own.Reclaimable > 0 && (own.Waiting || a.Shortage != 0)
	a.Collect = mustCollect || a.Unpaced
	own.room = a.Room
	c.reports[v.ID] = own
	return a, shortageBegins
}

// Last returns the last report of a volume, if it is from the writer of that epoch.
func (c *Core) Last(id layout.VolumeID, epoch layout.Epoch) (Reported, bool) {
	r, ok := c.reports[id]
	if !ok || r.epoch != epoch {
		return Reported{}, false
	}
	return r, true
}

// Served records that a volume's writer was granted a segment for the application's writes.
func (c *Core) Served(id layout.VolumeID) {
	if r, ok := c.reports[id]; ok {
		r.FullSince = time.Time{}
		c.reports[id] = r
	}
}

// SawDown notes that a device of a tier is down.
func (c *Core) SawDown(now time.Time, tier layout.Tier) { c.scope(Scope{Tier: tier}).downAt = now }

// Pools drops the reports of writers that are gone, and adds up the others by scope. epochOf
// returns the epoch of a volume's writer, or 0.
func (c *Core) Pools(epochOf func(layout.VolumeID) layout.Epoch) map[Scope]Pool {
	maps.DeleteFunc(c.reports, func(id layout.VolumeID, r Reported) bool { return epochOf(id) != r.epoch })
	pools := map[Scope]Pool{}
	for _, r := range c.reports { // The order does not matter.
		for _, of := range r.scopes {
			p := pools[of]
			p.Garbage += r.Garbage
			p.Reclaimable += r.Reclaimable
			p.Largest = max(p.Largest, r.Reclaimable)
			pools[of] = p
		}
	}
	return pools
}

// Tick forgets the scopes in which nothing has happened lately, and reports whether any is short.
func (c *Core) Tick(now time.Time) (anyShort bool) {
	for of, s := range c.scopes { // The order does not matter.
		switch {
		case now.Sub(s.shortAt) < shortFor:
			anyShort = true
		case now.Sub(s.downAt) >= sweepDuration:
			delete(c.scopes, of)
		}
	}
	return anyShort
}

// Short reports whether any of the scopes has recently been short of space.
func (c *Core) Short(now time.Time, scopes [2]Scope) bool {
	for _, of := range scopes {
		if s := c.scopes[of]; s != nil && now.Sub(s.shortAt) < shortFor {
			return true
		}
	}
	return false
}
