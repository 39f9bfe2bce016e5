package session

import (
	"sync"
	"time"

	"strake/internal/call"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// callReport holds the counts from Session.Calls that the leader has not acknowledged. They are sent again, because
// calls are often late just when the leader is hard to reach.
type callReport struct {
	mu     sync.Mutex
	counts []*pb.CallCount // guarded by mu
	last   uint64          // guarded by mu: the number of the newest count
}

// next returns the report for a renewal. New counts are added only once the earlier ones are acknowledged, so
// that the report does not grow throughout an outage.
func (r *callReport) next(calls *call.Counts) []*pb.CallCount {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.counts) == 0 {
		r.collect(calls)
	}
	return r.counts
}

// final returns all counts that the leader may not have received.
func (r *callReport) final(calls *call.Counts) []*pb.CallCount {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.collect(calls)
	return r.counts
}

func (r *callReport) acknowledged() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts = nil
}

// collect adds the calls since the last report. The caller holds r.mu.
func (r *callReport) collect(calls *call.Counts) {
	for _, c := range calls.Take() {
		r.last++
		objective := &pb.Objective{Class: uint32(c.Class), P99Ns: int64(c.Objective.P99), Bytes: c.Objective.Bytes}
		r.counts = append(r.counts, &pb.CallCount{Number: r.last, Tenant: c.Tenant, Objective: objective, Timely: c.Timely, Late: c.Late})
	}
}

// learnObjectives sets the objectives that calls are measured against.
func (s *Session) learnObjectives(list []*pb.Objective) {
	objectives := map[layout.Class]qos.SLO{}
	for _, o := range list {
		objectives[layout.Class(o.Class)] = qos.SLO{P99: time.Duration(o.P99Ns), Bytes: o.Bytes}
	}
	s.Calls.SetObjectives(objectives)
}
