package reconcile

import (
	"time"

	"strake/internal/layout"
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
	for _, s := range pl.view.Sessions() {
		open[s.ID] = true
		if silent := pl.now - first(pl.p.renewedAt, s.ID, pl.now); silent > pl.p.limits.SessionTTL {
			pl.add(ExpireSession{Session: s.ID, Silent: silent})
		}
	}
	for id := range pl.p.renewedAt { // the order of deletion does not matter
		if !open[id] {
			delete(pl.p.renewedAt, id)
		}
	}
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
