package session

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// A blocked call is reported after firstReport, then at doubling intervals of at most
	// maxReportInterval.
	firstReport       = 5 * time.Second
	maxReportInterval = time.Minute
	// waitTick is how often the session looks for blocked calls.
	waitTick = time.Second
)

// Waiting describes a blocked call.
type Waiting struct {
	Op     string        // the blocked operation: `create volume v`, `write v`
	For    time.Duration // how long it has waited
	Reason string        // what it is waiting for, and why
}

// waits lists the calls in progress that may block.
type waits struct {
	last  atomic.Uint64
	mu    sync.Mutex
	calls map[uint64]wait // guarded by mu
}

type wait struct {
	op     string
	since  time.Time
	reason string // during a metadata outage, the outage is reported instead
}

// BeginWait records that op is waiting, until the caller calls end.
func (s *Session) BeginWait(op, reason string) (end func()) {
	id := s.waits.begin()
	s.waits.set(id, wait{op, s.RT.Now(), reason})
	return func() { s.waits.end(id) }
}

func (w *waits) begin() (id uint64) { return w.last.Add(1) }

func (w *waits) set(id uint64, to wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calls == nil {
		w.calls = map[uint64]wait{}
	}
	w.calls[id] = to
}

func (w *waits) end(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.calls, id)
}

// watchWaits reports blocked calls until the session ends.
func (s *Session) watchWaits() {
	schedule := waitSchedule{}
	var blocked []Writer
	for s.RT.Sleep(s.ctx, waitTick) == nil {
		blocked = s.reportBlockedWriters(blocked)
		for _, one := range schedule.due(s.Blocked()) {
			s.reportWait(one)
		}
	}
}

func (s *Session) reportWait(one Waiting) {
	s.Log.Warn("waiting", "task", one.Op, "dur", one.For.Round(time.Second), "err", one.Reason)
	if s.Waiting != nil {
		s.Waiting(one)
	}
}

// Blocked lists the calls and writers that are waiting now.
func (s *Session) Blocked() (list []Waiting) {
	var outage string
	if s.Conn != nil {
		trouble, _ := s.Conn.Trouble()
		outage = trouble.Reason
	}
	s.waits.mu.Lock()
	for _, id := range slices.Sorted(maps.Keys(s.waits.calls)) {
		w := s.waits.calls[id]
		list = append(list, Waiting{w.op, s.RT.Now().Sub(w.since), cmp.Or(outage, w.reason)})
	}
	s.waits.mu.Unlock()
	for _, w := range s.Writers() {
		if one, _, blocked := w.Blocked(outage); blocked {
			list = append(list, one)
		}
	}
	return list
}

// reportBlockedWriters reports to the metadata service, for `strake explain volume`, the
// writers that have been blocked for a tick or longer, and returns them. It also reports
// which of those that were blocked before have resumed.
func (s *Session) reportBlockedWriters(before []Writer) (now []Writer) {
	for _, w := range s.Writers() {
		one, server, blocked := w.Blocked("")
		if blocked && one.For >= waitTick {
			now = append(now, w)
			s.reportBlocked(w.Lease(), one, server)
		} else if slices.Contains(before, w) {
			s.reportBlocked(w.Lease(), Waiting{}, 0)
		}
	}
	return now
}

func (s *Session) reportBlocked(l Lease, one Waiting, server layout.ServerID) {
	ctx, cancel := s.RT.WithTimeout(s.ctx, waitTick/2)
	defer cancel()
	_, _ = DoWithin(ctx, s.Meta, waitTick/2, pb.MetaClient.ReportBlocked, &pb.ReportBlockedRequest{
		Session: uint64(l.SessionID), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch),
		Server: uint64(server), Ms: uint64(one.For.Milliseconds()), Reason: one.Reason})
}

// waitSchedule holds, for each blocked operation, the wait at which it is reported next.
type waitSchedule map[string]time.Duration

// due returns the operations to report now, and forgets those that no longer wait.
func (t waitSchedule) due(now []Waiting) (list []Waiting) {
	still := map[string]bool{}
	for _, one := range now {
		if one.For < firstReport || still[one.Op] {
			continue
		}
		still[one.Op] = true
		if one.For >= t[one.Op] {
			t[one.Op] = one.For + min(one.For, maxReportInterval)
			list = append(list, one)
		}
	}
	maps.DeleteFunc(t, func(op string, _ time.Duration) bool { return !still[op] })
	return list
}
