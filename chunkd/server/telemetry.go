package server

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched/protect"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/frame"
)

const (
	// sloMinutes and shortSLO are the lengths of the long and short SLO windows, in minutes.
	sloMinutes = 60
	shortSLO   = 5
)

// slos holds each class's latency objective and compliance counters.
type slos [256]slo

type slo struct {
	goal atomic.Pointer[qos.SLO] // nil means none

	mu      sync.Mutex
	minutes [sloMinutes]Kept // guarded by mu; by minute modulo the length
	minute  int64            // guarded by mu: newest minute, counted from the Unix epoch
	total   Kept             // guarded by mu
}

// Kept counts the requests that an objective covers (Judged), and those that were too slow or failed (Late).
type Kept struct{ Judged, Late uint64 }

func (k *Kept) add(o Kept) { k.Judged, k.Late = k.Judged+o.Judged, k.Late+o.Late }

// recordOutcome counts a request of n bytes if the objective covers it. A failed request counts as late.
func (s *slo) recordOutcome(n int, received, now time.Time, failed bool) {
	goal := s.goal.Load()
	if goal == nil || goal.Bytes > 0 && int64(n) > goal.Bytes {
		return
	}
	one := Kept{Judged: 1}
	if failed || now.Sub(received) > goal.P99 {
		one.Late = 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(now.Unix() / 60)
	s.minutes[s.minute%sloMinutes].add(one)
	s.total.add(one)
}

// advance moves the window forward to minute, clearing the buckets that it reuses. mu is held.
func (s *slo) advance(minute int64) {
	if minute-s.minute >= sloMinutes {
		s.minutes, s.minute = [sloMinutes]Kept{}, minute
	}
	for s.minute < minute {
		s.minute++
		s.minutes[s.minute%sloMinutes] = Kept{}
	}
}

// kept sums the given number of most recent minutes, including the current one.
func (s *slo) kept(minutes int, now time.Time) (sum Kept) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(now.Unix() / 60)
	for i := range int64(minutes) {
		if m := s.minute - i; m >= 0 {
			sum.add(s.minutes[m%sloMinutes])
		}
	}
	return sum
}

// SetSLO sets a class's latency objective. The zero value removes it. A different objective starts with empty windows.
func (s *Server) SetSLO(class layout.Class, goal qos.SLO) {
	o, next := &s.slos[class], &goal
	if goal == (qos.SLO{}) {
		next = nil
	}
	if was := o.goal.Swap(next); was != nil && (was.P99 != goal.P99 || was.Bytes != goal.Bytes) {
		o.mu.Lock()
		defer o.mu.Unlock()
		clear(o.minutes[:])
	}
}

// SLOStats describes how well a class meets its objective.
type SLOStats struct {
	Class            layout.Class
	Goal             qos.SLO
	Short, Hour, All Kept // last 5 minutes, last hour, and since startup
}

// SLOs returns the statistics of the classes that have an objective.
func (s *Server) SLOs(now time.Time) (list []SLOStats) {
	for i := range s.slos {
		o := &s.slos[i]
		if goal := o.goal.Load(); goal != nil {
			list = append(list, SLOStats{layout.Class(i), *goal, o.kept(shortSLO, now), o.kept(sloMinutes, now), o.all()})
		}
	}
	return list
}

func (s *slo) all() Kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// recordOutcome counts a finished read, append (including its sync, if durable) or sync against its class's
// objective. A refusal or failure caused by the server is a miss. Invalid, misdirected and service requests
// (see isService) are not counted. A successful request is also added to its volume's counters.
func (c *conn) recordOutcome(r *request, err error) {
	if r.Kind != frame.Read && r.Kind != frame.Append && r.Kind != frame.Sync || r.isService() {
		return
	}
	n := r.Payload
	if r.Kind == frame.Read {
		n = r.read.Bytes()
	}
	switch now := time.Now(); errs.KindOf(err) {
	case errs.OK:
		c.srv.slos[r.Class].recordOutcome(n, r.received, now, false)
		c.countProtected(r, n, now, false)
		c.window.Carried(n)
		c.srv.volumes.of(r.volume(), now).count(r, n, now)
	case errs.Deadline, errs.Overloaded:
		c.countProtected(r, n, now, true) // not for the errors below, which slowing other classes would not prevent
		fallthrough
	case errs.Unavailable, errs.NoSpace, errs.Corrupt, errs.Internal:
		c.srv.slos[r.Class].recordOutcome(n, r.received, now, true)
	}
}

// countProtected counts a request of n bytes if its class's objective is enforced. If the request has met
// the objective so far, the reply asks the client to check its own measurement too. A request of a tenant
// that waits for its own limit does not count, because slowing other classes would not help it.
func (c *conn) countProtected(r *request, n int, now time.Time, refused bool) {
	goal := c.srv.slos[r.Class].goal.Load()
	if goal == nil || !goal.Enforce || r.reply.Throttled {
		return
	}
	var outcome protect.Outcome
	if goal.Bytes <= 0 || int64(n) <= goal.Bytes {
		outcome = protect.Judge(now.Sub(r.received), goal.P99, refused)
	}
	if outcome.Requests > outcome.Late {
		r.reply.Objective = goal.P99
	}
	outcome.ClientLate = int64(r.Late)
	c.srv.protected.Add(r.Class, cmp.Or(r.Tenant, layout.DefaultTenantID), goal.P99, outcome)
}
