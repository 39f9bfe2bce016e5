package session

import (
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
)

const (
	volumeMovesPerSecond = 1.0
	// cellMovesShare is the share of open segments that may move in a minute. A move is a failover: after a
	// timeout, a writer leaves an open segment that has a shard on a slow server.
	cellMovesShare = 0.05
	// minCellMoves is the number of moves per minute that even the smallest cell grants. That few moves
	// cannot keep a cell overloaded, and a writer that loses contact with a second server must not wait for
	// a minute.
	minCellMoves = 10
	// maxMoveVolumes bounds the volumes whose budgets are remembered.
	maxMoveVolumes = 1 << 16
	// recountAfter is how old the count of open segments may be.
	recountAfter = 10 * time.Second
)

// MoveBudget limits the moves that writers make after a timeout: one per second for each volume, and a
// twentieth of the open segments per minute for the cell, but at least ten. It reads no clock, and the
// times that the caller passes must not decrease. The zero value is a full budget.
type MoveBudget struct {
	cell    *qos.TokenBucket // nil means full
	open    int              // open segments at the last count
	counted time.Duration
	volumes map[layout.VolumeID]*qos.TokenBucket // a missing bucket is full
}

// Take takes one move of a volume from the budget, or returns how long to wait for it.
func (m *MoveBudget) Take(now time.Duration, volume layout.VolumeID, view *state.View) (retry time.Duration) {
	return m.take(now, volume, view, 1)
}

// take is Take for a move that costs the cell the given number of tokens.
func (m *MoveBudget) take(now time.Duration, volume layout.VolumeID, view *state.View, cost float64) (retry time.Duration) {
	m.count(now, view)
	perMinute := max(minCellMoves, cellMovesShare*float64(m.open))
	if m.cell == nil {
		m.cell = &qos.TokenBucket{Tokens: perMinute, Updated: now}
		m.volumes = map[layout.VolumeID]*qos.TokenBucket{}
	}
	m.cell.Refill(now, perMinute/60, perMinute)
	v, ok := m.volumes[volume]
	if !ok {
		if len(m.volumes) >= maxMoveVolumes {
			m.forget(now)
		}
		v = &qos.TokenBucket{Tokens: 1, Updated: now}
		m.volumes[volume] = v
	}
	v.Refill(now, volumeMovesPerSecond, 1)
	if v.Tokens < 1 || m.cell.Tokens < cost {
		// A delay that was rounded to 0 would grant the move.
		return max(time.Nanosecond, v.Delay(1, volumeMovesPerSecond), m.cell.Delay(cost, perMinute/60))
	}
	v.Tokens--
	m.cell.Tokens -= cost
	return 0
}

// count refreshes the count of open segments if it is old.
func (m *MoveBudget) count(now time.Duration, view *state.View) {
	if m.cell != nil && now-m.counted < recountAfter {
		return
	}
	m.counted, m.open = now, 0
	for after, more := "", true; more; {
		var page []state.Volume
		page, more = view.Volumes("", after, state.MaxPage)
		for i := range page {
			m.open += int(page[i].Unsealed)
			after = page[i].Tenant + "/" + page[i].Name
		}
	}
}

// forget drops budgets that are full again.
func (m *MoveBudget) forget(now time.Duration) {
	for id, b := range m.volumes {
		if (now - b.Updated).Seconds() >= 1/volumeMovesPerSecond {
			delete(m.volumes, id)
		}
	}
}

// MoveLimiter is the MoveBudget of a term. It is safe for concurrent use.
type MoveLimiter struct {
	mu     sync.Mutex
	budget MoveBudget    // guarded by mu
	left   departures    // guarded by mu
	began  time.Time     // guarded by mu
	latest time.Duration // guarded by mu: the latest time that a caller passed
}

// Begin starts a term with a full budget.
func (t *MoveLimiter) Begin(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.budget, t.left, t.began, t.latest = MoveBudget{}, departures{}, now, 0
}

// Take is MoveBudget.Take for a move away from a server. Moves away from a slow server are charged to the
// cell's budget only once a minute; see departures.
func (t *MoveLimiter) Take(now time.Time, volume layout.VolumeID, from layout.ServerID, view *state.View) (retry time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest = max(t.latest, now.Sub(t.began))
	t.left.advance(t.latest)
	cost := 1.0
	if servers, _ := view.FleetSize(); t.left.alreadyCharged(from, servers) {
		cost = 0
	}
	retry = t.budget.take(t.latest, volume, view, cost)
	if retry == 0 {
		t.left.from[from]++
	}
	return retry
}
