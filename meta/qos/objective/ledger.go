package objective

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// This file sums, on the metadata leader, how many of the applications' calls met their latency objectives.
// Sessions report those counts when they are renewed and closed. The sums are only shown: enforcement does not use
// them, because they include waits that slowing another class cannot shorten. They are kept in memory, so a new
// leader starts with none.

// maxFlows bounds the number of flows for which a Ledger keeps a window. The calls of further flows count
// only in the totals.
const maxFlows = 16 << 10

// Ledger holds the clients' reports. Call Begin before the first one. It is safe for concurrent use.
type Ledger struct {
	// mu guards all fields.
	mu       sync.Mutex
	version  uint64                  // the View.QoSChanged from which periods was built
	periods  map[layout.Class]period // one for each class that has an objective
	swept    uint64                  // the minute of the last sweep
	windows  map[flow]*window
	sessions map[layout.SessionID]uint64 // the number of each session's newest count
	totals   [256]Calls                  // by class; kept across terms, because they are exported as counters
}

// flow is a tenant's calls in one class.
type flow struct {
	tenant string
	class  layout.Class
}

// Objectives returns the objectives against which clients measure their calls.
func Objectives(view *state.View) (list []*pb.Objective) {
	for _, c := range view.Classes() {
		if slo := c.Class().SLO; slo.P99 > 0 {
			list = append(list, &pb.Objective{Class: uint32(c.Number), P99Ns: int64(slo.P99), Bytes: slo.Bytes})
		}
	}
	return list
}

// Begin starts a term as leader, with empty windows.
func (l *Ledger) Begin(now time.Time, view *state.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.periods = nil
	l.windows = map[flow]*window{}
	l.sessions = map[layout.SessionID]uint64{}
	l.follow(now, view)
}

// Report adds the counts that a session has not reported before.
func (l *Ledger) Report(now time.Time, view *state.View, id layout.SessionID, counts []*pb.CallCount) {
	session, open := view.Session(id)
	if !open {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow(now, view)
	minute := minuteOf(now)
	l.sweep(minute, view)
	last := l.sessions[id]
	for _, c := range counts {
		if c.GetNumber() <= last {
			continue
		}
		last = c.Number
		o := c.GetObjective()
		f := flow{cmp.Or(session.Tenant, c.Tenant, layout.DefaultTenant), layout.Class(o.GetClass())}
		if l.isCurrent(o) && layout.CheckName("tenant", f.tenant) == nil {
			l.add(minute, f, Calls{c.Timely, c.Late})
		}
	}
	l.sessions[id] = last
}

func minuteOf(t time.Time) uint64 { return uint64(t.Unix() / 60) }

func (l *Ledger) add(minute uint64, f flow, calls Calls) {
	l.totals[f.class] = l.totals[f.class].plus(calls)
	if l.windows[f] == nil {
		if len(l.windows) >= maxFlows {
			return
		}
		l.windows[f] = &window{}
	}
	l.windows[f].add(minute, calls)
}

// sweep drops, once a minute, the sessions that have ended and the windows that are empty.
func (l *Ledger) sweep(minute uint64, view *state.View) {
	if minute == l.swept {
		return
	}
	l.swept = minute
	// With maps.DeleteFunc, Go 1.26's compiler crashes here when it instruments the code for fuzzing.
	for f, w := range l.windows {
		if w.sum(minute, longMinutes) == (Calls{}) {
			delete(l.windows, f)
		}
	}
	maps.DeleteFunc(l.sessions, func(id layout.SessionID, _ uint64) bool {
		_, open := view.Session(id)
		return !open
	})
}

// Summary returns the call counts of one tenant, or of all if tenant is empty.
func (l *Ledger) Summary(now time.Time, view *state.View, tenant string) *pb.GetClientLatencyReply {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow(now, view)
	visible := func(owner string) bool { return tenant == "" || owner == tenant }
	reply := &pb.GetClientLatencyReply{CountedNs: int64(l.shortestPeriod(now))}
	for f, w := range l.windows {
		if visible(f.tenant) {
			reply.Calls = append(reply.Calls, &pb.TenantCalls{
				Class:       uint32(f.class),
				Tenant:      f.tenant,
				FiveMinutes: w.sum(minuteOf(now), shortMinutes).message(),
				Hour:        w.sum(minuteOf(now), longMinutes).message(),
			})
		}
	}
	slices.SortFunc(reply.Calls, func(a, b *pb.TenantCalls) int {
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Tenant, b.Tenant))
	})
	return reply
}

// Total returns all the calls of a class that were reported to this process.
func (l *Ledger) Total(class layout.Class) Calls {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals[class]
}
