package server

import (
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/frame"
)

const (
	// sloMinutes is how far back objectives are looked at.
	sloMinutes = 60
	shortSLO   = 5
)

// slos hold the objectives of classes and how they are kept.
type slos [256]slo

type slo struct {
	goal atomic.Pointer[qos.SLO] // nil: none

	mu      sync.Mutex
	minutes [sloMinutes]Kept // guarded by mu; by minute modulo the length
	minute  int64            // guarded by mu: the newest
	total   Kept             // guarded by mu
}

// Kept counts requests that an objective is for, and those that took longer or failed.
type Kept struct{ Judged, Late uint64 }

func (k *Kept) add(o Kept) { k.Judged, k.Late = k.Judged+o.Judged, k.Late+o.Late }

// judge counts a request of n bytes that was received then and is answered now, in
// vain if it failed.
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

// turn clears the minutes that passed since the newest. mu is held.
func (s *slo) advance(minute int64) {
	if minute-s.minute >= sloMinutes {
		s.minutes, s.minute = [sloMinutes]Kept{}, minute
	}
	for s.minute < minute {
		s.minute++
		s.minutes[s.minute%sloMinutes] = Kept{}
	}
}

// kept sums up the last minutes, the present one among them.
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

// SetSLO gives a class its objective; the zero value takes it away.
func (s *Server) SetSLO(class layout.Class, goal qos.SLO) {
	if goal == (qos.SLO{}) {
		s.slos[class].goal.Store(nil)
		return
	}
	s.slos[class].goal.Store(&goal)
}

// SLOStats is how a class's objective is kept.
type SLOStats struct {
	Class            layout.Class
	Goal             qos.SLO
	Short, Hour, All Kept // of 5 minutes, of an hour, since the start
}

// SLOs gives the classes that have an objective.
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

// judge holds a request that is answered now against its class's objective: reads,
// appends (durable ones with their sync) and flushes. What the server refuses or fails
// to do has missed it; what the caller asked wrongly, or of the wrong server, is not
// judged, nor is what no user of the class asked for. What succeeded counts for its volume.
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
		c.srv.volumes.of(r.volume(), now).count(r, n, now)
	case errs.Deadline, errs.Overloaded, errs.Unavailable, errs.NoSpace, errs.Corrupt, errs.Internal:
		c.srv.slos[r.Class].recordOutcome(n, r.received, now, true)
	}
}
