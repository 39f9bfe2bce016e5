package space

import (
	"time"

	"strake/meta/state"
)

const (
	// answerWithin is how long a shortage waits for the writers' reports. Clients of older
	// releases send none.
	answerWithin = 10 * time.Second
	// settleFor is how long the figures of free space may lag: a heartbeat, and a survey.
	settleFor = 2500 * time.Millisecond
	// sweptWithin is how long a server that has returned takes to delete the shards that were freed without it.
	sweptWithin = 20 * time.Second
	// silentAfter is the age of a report from which no writer waits for the next one.
	silentAfter = time.Minute
	// maxPurgedScan limits the segments of purged volumes that one answer reads.
	maxPurgedScan = 1 << 16
)

// shortage is a time in which writers wait for space that their own collectors cannot free.
// Every other writer then returns its unused space, measures its garbage again, and reports
// with the shortage's ID.
type shortage struct {
	id            uint64
	began, waited time.Time
}

func (s *shortage) over(now time.Time) bool { return now.Sub(s.waited) >= shortFor }

// extendShortage notes that a writer waits, and reports whether a shortage begins. The caller
// holds g.mu.
func (g *Governor) extendShortage(of scope) (began bool) {
	now, s := g.store.Runtime.Now(), g.shortages[of]
	if began = s.id == 0 || s.over(now); began {
		s = shortage{id: uint64(now.UnixNano()), began: now}
	}
	s.waited = now
	g.shortages[of], g.shortAt[of] = s, now
	return began
}

// shortageOf returns the ID of the newest shortage that concerns a volume, or 0. The caller
// holds g.mu.
func (g *Governor) shortageOf(v *state.Volume) (id uint64) {
	for _, of := range []scope{{tier: v.Tier}, {tenant: v.Tenant}} {
		if s := g.shortages[of]; !s.over(g.store.Runtime.Now()) {
			id = max(id, s.id)
		}
	}
	return id
}

// reclaiming reports whether a writer that a limit has refused may still get a segment.
func (g *Governor) reclaiming(view *state.View, waiter *state.Volume, l *limit, tier *pool) bool {
	if g.CachesCanGiveWay != nil && g.CachesCanGiveWay(view, l.scope.tier, l.scope.tenant) {
		return true
	}
	ahead := l.pool.coming + l.pool.reclaimable
	if l.pool.down > 0 { // garbage may be of no use until the servers return
		ahead = max(ahead, l.pool.garbage-l.pool.total/headroomShare)
	}
	if ahead > 0 && l.free+ahead >= l.leastSegment(waiter.Geometry) || freeing(view, l.scope) {
		return true
	}
	g.mu.Lock()
	s, downAt := g.shortages[l.scope], g.downAt
	g.mu.Unlock()
	if l.scope.tenant == "" && l.pool.down == 0 && g.store.Runtime.Now().Sub(downAt[l.scope.tier]) < sweptWithin {
		return true
	}
	for v := range branches(view, l.scope.tenant) {
		if l.scope.has(v) && g.mayFreeMore(view, v, &s) {
			return true
		}
	}
	own, _ := g.reportOf(waiter)
	return own.dataShards != tier.dataShards(waiter.Geometry)
}

// settling keeps a writer waiting for settleFor after the first sign that no space is left. Until
// it has a segment again, later writes fail at once.
func (g *Governor) settling(v *state.Volume) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.store.Runtime.Now()
	r, ok := g.reports[v.ID]
	if ok && r.fullSince.IsZero() {
		r.fullSince = now
		g.reports[v.ID] = r
	}
	return now.Sub(r.fullSince) < settleFor
}

// mayFreeMore reports whether a volume may have garbage or unused space that no report shows yet.
func (g *Governor) mayFreeMore(view *state.View, v *state.Volume, s *shortage) bool {
	if v.Holder == 0 {
		return v.Unsealed > 0 && v.Undecided == "" && !v.Purged || g.willClean(view, v)
	}
	if holder, _ := view.Session(v.Holder); holder.Janitor && !v.Flattening {
		return true
	}
	now := g.store.Runtime.Now()
	r, ok := g.reportOf(v)
	if ok && now.Sub(r.at) < silentAfter && (r.unmeasured || r.stamp != HeldStamp(view, v)) {
		if now.Sub(r.at) >= time.Second {
			g.wake(v)
		}
		return true
	}
	return (!ok || r.shortage < s.id) && now.Sub(s.began) < answerWithin
}

// freeing reports whether removed snapshots or purged volumes have left segments that are not
// listed as deletable.
func freeing(view *state.View, of scope) bool {
	volumes, _ := view.Freeing(0, state.MaxPage)
	for i := range volumes {
		if of.has(&volumes[i]) {
			return true
		}
	}
	volumes, _ = view.Purged(0, state.MaxPage)
	scanned := 0
	for i := range volumes {
		if !of.has(&volumes[i]) {
			continue
		}
		for s := range view.AllOfVolume(volumes[i].ID) {
			if scanned++; scanned > maxPurgedScan || !view.Needed(s) {
				return scanned <= maxPurgedScan
			}
		}
	}
	return false
}
