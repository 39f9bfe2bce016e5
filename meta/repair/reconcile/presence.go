package reconcile

import (
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// servers marks servers up or down. A server that was marked down without having restarted is marked up after steady
// heartbeats. One that restarts is marked up when it registers.
func (pl *plan) servers() {
	for _, s := range pl.view.Servers() {
		h, heard := pl.p.heard[s.ID]
		silent := pl.now - h.last
		if !heard { // no heartbeat in this term yet
			silent = pl.now - first(pl.p.firstSeen, s.ID, pl.now)
		}
		switch {
		case s.Up && silent > pl.p.limits.DownAfter:
			pl.add(MarkServer{Server: s.ID, Registered: s.Registered, Silent: silent})
		case !s.Up && heard && silent <= pl.p.limits.DownAfter && pl.now-h.steady >= pl.p.limits.UpAfter:
			pl.add(MarkServer{Server: s.ID, Up: true, Registered: s.Registered})
		}
	}
}

// sessions expires the sessions that were not renewed in time, and forgets those that have ended.
func (pl *plan) sessions() {
	open := make(map[layout.SessionID]bool)
	sessions := pl.view.Sessions()
	pl.p.returning.begin(sessions, pl.now)
	waiting := pl.p.returning.continues(pl.now, pl.p.limits.SessionTTL)
	for _, s := range sessions {
		open[s.ID] = true
		if silent := pl.now - first(pl.p.renewedAt, s.ID, pl.now); silent > pl.p.limits.SessionTTL && !waiting {
			pl.add(ExpireSession{Session: s.ID, Silent: silent})
		}
	}
	for id := range pl.p.renewedAt { // the order of deletion does not matter
		if !open[id] {
			delete(pl.p.renewedAt, id)
		}
	}
}

// In units of a session's time to live: clients are still returning if one did in the last 1/returnGapDivisor, and
// a new leader waits for them for at most maxReturnTime.
const (
	returnGapDivisor = 3
	maxReturnTime    = 5
)

// returning follows the clients that reconnect to a new leader. In a large cell their handshakes can take longer than
// a session lasts, so no session expires while they keep arriving.
type returning struct {
	away        map[layout.SessionID]bool // the sessions of earlier terms that were not renewed yet; nil before the first plan
	began, last time.Duration             // the first plan, and the latest return
}

// begin notes the sessions of the term's first plan. Later calls do nothing.
func (r *returning) begin(sessions []state.Session, now time.Duration) {
	if r.away != nil {
		return
	}
	r.away, r.began, r.last = make(map[layout.SessionID]bool), now, now
	for _, s := range sessions {
		r.away[s.ID] = true
	}
}

func (r *returning) renewed(id layout.SessionID, now time.Duration) {
	if r.away[id] {
		delete(r.away, id)
		r.last = now
	}
}

// continues reports whether more clients are likely to return.
func (r *returning) continues(now, ttl time.Duration) bool {
	return now-r.last <= ttl/returnGapDivisor && now-r.began <= maxReturnTime*ttl
}

// first returns the time recorded for id. If there is none, it records now.
func first[K comparable](times map[K]time.Duration, id K, now time.Duration) time.Duration {
	at, ok := times[id]
	if !ok {
		at = now
		times[id] = at
	}
	return at
}

// ageTracker records when each item of a listing was first seen. An item that a complete pass over the listing does
// not see is forgotten.
type ageTracker[K ~uint64] struct {
	since, inPass map[K]time.Duration
}

func newAgeTracker[K ~uint64]() ageTracker[K] {
	return ageTracker[K]{map[K]time.Duration{}, map[K]time.Duration{}}
}

// observe records that id is present, and returns how long it has been.
func (s *ageTracker[K]) observe(id K, now time.Duration) time.Duration {
	at := first(s.since, id, now)
	s.inPass[id] = at
	return now - at
}

// endPass ends a pass of the listing.
func (s *ageTracker[K]) endPass() { s.since, s.inPass = s.inPass, map[K]time.Duration{} }
