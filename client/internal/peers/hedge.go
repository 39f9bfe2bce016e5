package peers

import (
	"slices"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
)

// Earn adds a read's first requests to the budget for hedges.
func (h *Health) Earn(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.budget.earn(bytes)
}

// MayHedge reports whether other shards may replace a request. If so,
// the caller passes the requests that it sends to Spend.
func (h *Health) MayHedge(bytes int, v Verdict, now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.budget.reserve(bytes) || !v.Excused && h.budget.trial(v.Waited, now)
}

// Spend charges extra requests of one size to the budget. MayHedge has paid for the first.
func (h *Health) Spend(requests, bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.budget.spend(requests-1, bytes)
}

// HedgeWon records that a hedge has finished before the request that it replaced.
func (h *Health) HedgeWon() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.budget.trialGap = 0
}

// Avoid returns the shards of a segment that are on suspect devices, or none if parity
// cannot replace that many.
func (s *Peers) Avoid(segment *session.Segment) (down layout.Mask) {
	h := s.Health
	if !h.anySuspect.Load() {
		return 0
	}
	now := s.Session.RT.Now()
	h.mu.Lock()
	defer h.unlock(now)
	for i, at := range segment.Shards {
		if h.estimator.Suspect(at.Device, now) {
			down = down.With(layout.ShardIndex(i))
		}
	}
	if down.Count() > int(segment.Geometry.M) {
		return 0
	}
	return down
}

// InOrder lists a set of shards, with those on suspect devices last.
func (s *Peers) InOrder(segment *session.Segment, set layout.Mask) (list []layout.ShardIndex) {
	down := s.Avoid(segment)
	for _, m := range []layout.Mask{set &^ down, set & down} {
		for ; m != 0; m &= m - 1 {
			i, _ := m.Nth(0)
			list = append(list, i)
		}
	}
	return slices.Clip(list)
}
