// Package objective enforces latency objectives on the metadata leader. It is the shell of package feedback,
// and keeps only soft state: a new leader continues from the ceilings that the chunk servers report.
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
	"strake/meta/internal/consensus"
	"strake/meta/internal/journal"
	"strake/meta/internal/objective/feedback"
	"strake/meta/state"
	"strake/proto/pb"
)

// announceEvery is the least time between two events about one class.
const announceEvery = 10 * time.Minute

// Service implements pb.ObjectivesServer. It is safe for concurrent use.
type Service struct {
	pb.UnimplementedObjectivesServer
	store   *consensus.Store
	journal *journal.Journal
	began   time.Time

	mu        sync.Mutex
	version   uint64                      // guarded by mu: the QoSChanged that protected reflects
	protected map[layout.Class]*protected // guarded by mu
}

// protected is a class with an enforced objective.
type protected struct {
	class      qos.Class
	lower      []layout.Class
	controller *feedback.Controller // nil until the first report
	quietUntil time.Duration        // no event before then
}

// New returns a Service that adds its events to a journal.
func New(store *consensus.Store, events *journal.Journal) *Service {
	return &Service{store: store, journal: events, began: store.Runtime.Now()}
}

// Begin starts a term.
func (s *Service) Begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version, s.protected = 0, nil
}

func (s *Service) now() time.Duration { return s.store.Runtime.Now().Sub(s.began) }

// follow updates the protected classes. One whose objective or lower classes have changed gets a new
// controller. The caller holds s.mu.
func (s *Service) follow(view *state.View) {
	if view.QoSChanged() <= s.version {
		return
	}
	was, classes := s.protected, view.Classes()
	s.version, s.protected = view.QoSChanged(), map[layout.Class]*protected{}
	weight := func(c state.ClassRecord) int64 { return cmp.Or(c.Weight, qos.DefaultWeight) }
	slices.SortStableFunc(classes, func(a, b state.ClassRecord) int { return cmp.Compare(weight(a), weight(b)) })
	for _, c := range classes {
		if !c.Enforce {
			continue
		}
		p := &protected{class: c.Class()}
		for _, other := range classes {
			if weight(other) < weight(c) {
				p.lower = append(p.lower, other.Number)
			}
		}
		if old := was[c.Number]; old != nil && old.class.SLO == p.class.SLO && slices.Equal(old.lower, p.lower) {
			p = old
		}
		s.protected[c.Number] = p
	}
}

// ReportLatency implements pb.ObjectivesServer.
func (s *Service) ReportLatency(_ context.Context, r *pb.ReportLatencyRequest) (*pb.ReportLatencyReply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow(s.store.View())
	reply, now := &pb.ReportLatencyReply{}, s.now()
	for number, p := range s.protected {
		report := reportOn(number, r)
		if len(report.Counts) == 0 {
			continue
		}
		if p.controller == nil {
			p.controller = feedback.New(now, p.lower)
		}
		for _, c := range p.controller.Report(now, report) {
			reply.Ceilings = append(reply.Ceilings, &pb.Ceiling{Class: uint32(c.Class), Protected: uint32(number), Work: c.Work, Busiest: c.Busiest, Before: c.Before})
		}
		if now >= p.quietUntil && p.controller.OutOfReach() {
			p.quietUntil = now + announceEvery
			s.journal.Add("objective-out-of-reach", "class "+p.class.Name+" misses its objective of "+p.class.SLO.P99.String()+" however far the other classes are slowed")
		}
	}
	return reply, nil
}

// reportOn returns the part of a request that concerns one protected class.
func reportOn(class layout.Class, r *pb.ReportLatencyRequest) feedback.Report {
	out := feedback.Report{Server: layout.ServerID(r.GetServer()), Loads: map[layout.Class]feedback.Load{}}
	for _, n := range r.GetCounts() {
		if n.GetClass() == uint32(class) {
			out.Counts = append(out.Counts, feedback.Count{Tenant: layout.TenantID(n.Tenant), Requests: n.Requests, Late: n.Late, ClientLate: n.ClientLate})
		}
	}
	for _, l := range r.GetLoads() {
		out.Loads[layout.Class(l.Class)] = feedback.Load{Work: l.Work, Busiest: l.Busiest, Throttled: l.Throttled}
	}
	for _, c := range r.GetCeilings() {
		if c.GetProtected() == uint32(class) {
			out.Ceilings = append(out.Ceilings, feedback.Ceiling{Class: layout.Class(c.Class), Work: c.Work, Busiest: c.Busiest, Before: c.Before})
		}
	}
	return out
}

// ListEnforcements implements pb.ObjectivesServer.
func (s *Service) ListEnforcements(ctx context.Context, _ *pb.ListEnforcementsRequest) (*pb.ListEnforcementsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.ListEnforcementsReply{Enforcements: s.Enforcements(view)}, nil
}

// Enforcements describes the enforced objectives, by class number.
func (s *Service) Enforcements(view *state.View) (list []*pb.Enforcement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow(view)
	for _, number := range slices.Sorted(maps.Keys(s.protected)) {
		p, status := s.protected[number], feedback.Status{}
		if p.controller != nil {
			status = p.controller.Status(s.now())
		}
		e := &pb.Enforcement{Class: p.class.Name, State: stateOf(status), Late: status.Late}
		for _, slowed := range status.Slowed {
			if class, ok := view.ClassByNumber(slowed.Class); ok {
				e.Slowed = append(e.Slowed, &pb.Slowdown{Class: class.Name, Work: slowed.Work, Before: slowed.Before, Servers: uint32(status.Servers)})
			}
		}
		list = append(list, e)
	}
	return list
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
