// Package objective enforces latency objectives on the metadata leader. Package feedback makes the decisions;
// this package gives it the clock, the classes and the chunk servers' reports. It keeps its state only in
// memory: a new leader continues from the ceilings that the chunk servers report. A [Ledger] sums what the clients measure.
package objective

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/consensus"
	"strake/meta/eventlog"
	"strake/meta/qos/objective/feedback"
	"strake/meta/state"
	"strake/proto/pb"
)

// announceEvery is the minimum time between two events about one class.
const announceEvery = 10 * time.Minute

// Service implements pb.ObjectivesServer. It is safe for concurrent use.
type Service struct {
	pb.UnimplementedObjectivesServer
	// Clients holds the latencies that applications observed for all objectives, whether enforced or not.
	Clients Ledger

	store    *consensus.Store
	eventLog *eventlog.Log
	// began is the origin of the times that the controllers get.
	began time.Time

	// mu guards the fields below, and the controllers in them.
	mu sync.Mutex
	// version is the View.QoSChanged from which protected was built.
	version   uint64
	protected map[layout.Class]*protected
}

// protected is a class with an enforced objective.
type protected struct {
	class qos.Class
	// changed is the class's ClassRecord.Changed. It also shows a change that was undone between two reports.
	changed uint64
	// lower lists the classes that may be slowed to protect this class, lowest weight first.
	lower []layout.Class
	// controller is nil until the first report, because only a new controller adopts the previous leader's ceilings.
	controller *feedback.Controller
	// nextEvent is the earliest time for another event about the class.
	nextEvent time.Duration
}

// New returns a Service that adds its events to an event log.
func New(store *consensus.Store, events *eventlog.Log) *Service {
	s := &Service{store: store, eventLog: events, began: store.Runtime.Now()}
	s.Clients.Begin(s.began, store.View())
	return s
}

// Begin starts a term as leader. It drops the controllers of an earlier term, whose ceilings are outdated.
func (s *Service) Begin() {
	s.Clients.Begin(s.store.Runtime.Now(), s.store.View())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version = 0
	s.protected = nil
}

func (s *Service) now() time.Duration { return s.store.Runtime.Now().Sub(s.began) }

// refresh rebuilds s.protected if the classes have changed. A class keeps its controller unless
// its settings or its lower classes have changed. The caller holds s.mu.
func (s *Service) refresh(view *state.View) {
	if view.QoSChanged() <= s.version {
		return
	}
	previous := s.protected
	s.version = view.QoSChanged()
	s.protected = map[layout.Class]*protected{}

	classes := view.Classes()
	slices.SortStableFunc(classes, func(a, b state.ClassRecord) int { return cmp.Compare(weight(a), weight(b)) })
	for _, c := range classes {
		if !c.Enforce {
			continue
		}
		p := &protected{class: c.Class(), changed: c.Changed, lower: lowerThan(c, classes)}
		old := previous[c.Number]
		unchanged := old != nil && old.changed == p.changed && slices.Equal(old.lower, p.lower)
		if unchanged {
			p = old
		}
		s.protected[c.Number] = p
	}
}

func weight(c state.ClassRecord) int64 { return cmp.Or(c.Weight, qos.DefaultWeight) }

// lowerThan returns the classes of lower weight than c, in the order given.
func lowerThan(c state.ClassRecord, classes []state.ClassRecord) (lower []layout.Class) {
	for _, other := range classes {
		if weight(other) < weight(c) {
			lower = append(lower, other.Number)
		}
	}
	return lower
}

// ReportLatency implements pb.ObjectivesServer. It passes a chunk server's report to the controller
// of each protected class that was used there, and replies with their ceilings and the settings for the
// server's local rate limiters (guards).
func (s *Service) ReportLatency(_ context.Context, r *pb.ReportLatencyRequest) (*pb.ReportLatencyReply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(s.store.View())
	now := s.now()
	reply := &pb.ReportLatencyReply{}
	for number, p := range s.protected {
		report := reportOn(p.class, r)
		if len(report.Counts) == 0 {
			continue
		}
		if p.controller == nil {
			p.controller = feedback.New(now, p.lower)
		}
		for _, c := range p.controller.Report(now, report) {
			reply.Ceilings = append(reply.Ceilings, &pb.Ceiling{
				Class:       uint32(c.Class),
				Protected:   uint32(number),
				Work:        c.Work,
				Busiest:     c.Busiest,
				Before:      c.Before,
				ObjectiveNs: int64(p.class.SLO.P99),
			})
		}
		reply.Guards = append(reply.Guards, p.guard())
		s.announceIfOutOfReach(now, p)
	}
	return reply, nil
}

// guard tells a chunk server which classes it may slow on its own to protect the class, and which tenants
// are exempt because slowing does not help them.
func (p *protected) guard() *pb.Guard {
	g := &pb.Guard{Protected: uint32(p.class.Number)}
	for _, class := range p.lower {
		g.Lower = append(g.Lower, uint32(class))
	}
	for _, tenant := range p.controller.Excused() {
		g.ExcusedTenants = append(g.ExcusedTenants, uint32(tenant))
	}
	return g
}

// announceIfOutOfReach adds an event if slowing the lower classes cannot meet the objective. The caller holds s.mu.
func (s *Service) announceIfOutOfReach(now time.Duration, p *protected) {
	if now < p.nextEvent || !p.controller.OutOfReach() {
		return
	}
	p.nextEvent = now + announceEvery
	s.eventLog.Add("objective-out-of-reach",
		"class "+p.class.Name+" misses its objective of "+p.class.SLO.P99.String()+" however far the other classes are slowed")
}

// reportOn returns the part of a request that concerns one protected class. It leaves out what was counted
// or learned under an earlier objective.
func reportOn(class qos.Class, r *pb.ReportLatencyRequest) feedback.Report {
	concerns := func(number uint32, objective int64) bool {
		return number == uint32(class.Number) && (objective == 0 || objective == int64(class.SLO.P99))
	}
	report := feedback.Report{Server: layout.ServerID(r.GetServer()), Loads: map[layout.Class]qos.Load{}}
	for _, count := range r.GetCounts() {
		if !concerns(count.GetClass(), count.GetObjectiveNs()) {
			continue
		}
		report.Counts = append(report.Counts, feedback.Count{
			Tenant:     layout.TenantID(count.Tenant),
			Requests:   count.Requests,
			Late:       count.Late,
			ClientLate: count.ClientLate,
		})
	}
	for _, load := range r.GetLoads() {
		report.Loads[layout.Class(load.Class)] = qos.Load{Work: load.Work, Busiest: load.Busiest, Throttled: load.Throttled, Written: load.Written}
	}
	for _, ceiling := range r.GetCeilings() {
		if !concerns(ceiling.GetProtected(), ceiling.GetObjectiveNs()) {
			continue
		}
		report.Ceilings = append(report.Ceilings, feedback.Ceiling{
			Class:   layout.Class(ceiling.Class),
			Work:    ceiling.Work,
			Busiest: ceiling.Busiest,
			Before:  ceiling.Before,
		})
	}
	return report
}

// ListEnforcements implements pb.ObjectivesServer.
func (s *Service) ListEnforcements(ctx context.Context, _ *pb.ListEnforcementsRequest) (*pb.ListEnforcementsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.ListEnforcementsReply{Enforcements: s.Enforcements(view)}, nil
}

// Enforcements describes the enforced objectives, in the order of their class numbers.
func (s *Service) Enforcements(view *state.View) (list []*pb.Enforcement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(view)
	for _, number := range slices.Sorted(maps.Keys(s.protected)) {
		list = append(list, s.describe(view, s.protected[number]))
	}
	return list
}

// describe returns the state of one objective. The caller holds s.mu.
func (s *Service) describe(view *state.View, p *protected) *pb.Enforcement {
	var status feedback.Status
	if p.controller != nil {
		status = p.controller.Status(s.now())
	}
	e := &pb.Enforcement{Class: p.class.Name, State: stateOf(status), Late: status.Late}
	for _, slowed := range status.Slowed {
		class, exists := view.ClassByNumber(slowed.Class)
		if !exists {
			continue
		}
		e.Slowed = append(e.Slowed, &pb.Slowdown{
			Class:   class.Name,
			Work:    slowed.Work,
			Before:  slowed.Before,
			Servers: uint32(status.Servers),
		})
	}
	return e
}

func stateOf(s feedback.Status) string {
	switch {
	case !s.Active:
		return qos.Idle
	case s.OutOfReach:
		return qos.OutOfReach
	case len(s.Slowed) > 0:
		return qos.Slowing
	}
	return qos.Watching
}
