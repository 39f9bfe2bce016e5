package links

import (
	"context"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/meta/fleet/links/verdict"
	"strake/meta/state"
	"strake/proto/linkprobe"
	"strake/proto/pb"
)

const (
	// A round begins every routineInterval, or every urgentInterval while a verdict is pending. A name
	// server must move well within the 20 s after which it ends the sessions of nodes that cannot reach it.
	routineInterval = 5 * time.Second
	urgentInterval  = 2 * time.Second
	// stagger is the time over which the witnesses of a round start. Servers that share a host would otherwise
	// use its CPUs all at once, and delay its inference requests.
	stagger = 200 * time.Millisecond
	// callTimeout limits the call that asks a witness for its probes. It leaves time to resend lost packets.
	callTimeout = linkprobe.Timeout + time.Second
)

func (m *Monitor) runRounds(ctx context.Context) {
	term := time.Now()
	for began := term; task.Real.Sleep(ctx, m.interval()-time.Since(began)) == nil; {
		began = time.Now()
		view := m.cfg.Store.View()
		var round verdict.Round
		starved := linkprobe.Starved(func() { round = m.probe(ctx, view) })
		if starved || ctx.Err() != nil {
			continue
		}
		for _, change := range m.decide(round, time.Since(term)) {
			m.announce(view, change)
			if srv, ok := view.Server(change.Server); ok && change.Symptom != verdict.None {
				m.calls.abort(srv.ControlAddress)
				m.cfg.Failed(srv.ID)
			}
		}
		if m.fault(round.Leader).Symptom != verdict.None {
			m.resign()
		}
	}
}

// interval returns the time between rounds. A server that was killed must be marked down before two rounds
// can blame it.
func (m *Monitor) interval() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.judge.Urgent() {
		return max(urgentInterval, m.cfg.Silence/2)
	}
	return max(routineInterval, m.cfg.Silence)
}

func (m *Monitor) decide(round verdict.Round, now time.Duration) []verdict.Change {
	m.mu.Lock()
	defer m.mu.Unlock()
	changes := m.judge.Decide(round, now)
	for _, change := range changes {
		m.updateFaulty(change.Server)
	}
	if m.judge.LeaderBroken() {
		m.disruptions.add(time.Now())
	}
	return changes
}

// participants returns the chunk servers that are up, and that this leader has heard from.
func (m *Monitor) participants(view *state.View) (servers []verdict.Node) {
	for _, srv := range view.Servers() {
		if _, heard := m.cfg.Alive.Levels(srv.ID); heard && m.cfg.Alive.Up(srv.ID) {
			servers = append(servers, verdict.Node{Server: srv.ID})
		}
	}
	return servers
}

// members returns the metadata servers that answer Raft's heartbeats, and the leader among them.
func (m *Monitor) members() (members []verdict.Node, leader verdict.Node) {
	for _, member := range m.cfg.Store.Replica.Members() {
		if member.Reachable {
			members = append(members, verdict.Node{Member: member.Address})
		}
		if member.Leader {
			leader.Member = member.Address
		}
	}
	return members, leader
}

// probe runs one round.
func (m *Monitor) probe(ctx context.Context, view *state.View) verdict.Round {
	began := time.Now()
	servers := m.participants(view)
	members, leader := m.members()
	m.mu.Lock()
	plan := m.judge.Plan(servers, members, leader)
	m.mu.Unlock()
	found := m.askAll(ctx, view, plan, leader)

	round := verdict.Round{Leader: leader, Paths: found.paths}
	for _, n := range servers {
		// A server that has died or is paused fails probes too, but its heartbeats stop.
		if m.cfg.Alive.Silence(n.Server) < max(time.Since(began), m.cfg.Silence/2) && !found.abstained[n] {
			round.Hosts = append(round.Hosts, m.host(n, found))
		}
	}
	members, _ = m.members()
	for _, n := range members {
		round.Hosts = append(round.Hosts, verdict.Host{Node: n, Traffic: found.traffic[n]})
	}
	return round
}

func (m *Monitor) host(n verdict.Node, found *findings) verdict.Host {
	m.mu.Lock()
	defer m.mu.Unlock()
	return verdict.Host{Node: n, Traffic: max(found.traffic[n], m.served[n.Server]), Unanswered: found.unanswered[n], Port: found.ports[n]}
}

// askAll asks all witnesses within a short time, so that their results are comparable.
func (m *Monitor) askAll(ctx context.Context, view *state.View, plan []verdict.Path, leader verdict.Node) *findings {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	byWitness := map[verdict.Node][]verdict.Path{}
	var witnesses []verdict.Node
	for _, p := range plan {
		if byWitness[p.From] == nil {
			witnesses = append(witnesses, p.From)
		}
		byWitness[p.From] = append(byWitness[p.From], p)
	}
	found := &findings{traffic: map[verdict.Node]uint64{}, ports: map[verdict.Node]verdict.Port{},
		unanswered: map[verdict.Node]bool{}, abstained: map[verdict.Node]bool{}}
	var asking sync.WaitGroup
	for i, witness := range witnesses {
		paths := byWitness[witness]
		request := &pb.ProbeRequest{}
		for _, p := range paths {
			to := target(view, p.To, leader)
			to.Transfers = uint32(p.Attempts)
			request.Targets = append(request.Targets, to)
		}
		srv, _ := view.Server(witness.Server)
		asking.Go(func() {
			if task.Real.Sleep(ctx, stagger*time.Duration(i)/time.Duration(len(witnesses))) != nil {
				return
			}
			reply, err := m.ask(ctx, srv.ControlAddress, request)
			found.add(paths, reply, err)
		})
	}
	asking.Wait()
	return found
}

// ProbeServer has a witness probe another chunk server's addresses. The result does not affect any verdict.
func (m *Monitor) ProbeServer(ctx context.Context, witness, srv *state.Server) (*pb.Result, error) {
	to := &pb.Target{ControlAddress: srv.ControlAddress, DataAddress: srv.DataAddress}
	reply, err := m.ask(ctx, witness.ControlAddress, &pb.ProbeRequest{Targets: []*pb.Target{to}})
	if err != nil || len(reply.GetResults()) == 0 {
		return nil, err
	}
	return reply.Results[0], nil
}

func target(view *state.View, n, leader verdict.Node) *pb.Target {
	if srv, ok := view.Server(n.Server); ok {
		return &pb.Target{ControlAddress: srv.ControlAddress, DataAddress: srv.DataAddress}
	}
	if n == leader { // A single metadata server need not advertise an address that others can use.
		return &pb.Target{}
	}
	return &pb.Target{ControlAddress: n.Member}
}

func (m *Monitor) ask(ctx context.Context, address string, request *pb.ProbeRequest) (*pb.ProbeReply, error) {
	conn, err := m.cfg.Store.Dial(address)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewLinksClient(conn).Probe(ctx, request)
	return reply, linkprobe.CallError(err)
}

// findings collects the replies of a round.
type findings struct {
	mu         sync.Mutex // guards all below while witnesses are asked
	paths      []verdict.Path
	traffic    map[verdict.Node]uint64
	ports      map[verdict.Node]verdict.Port
	unanswered map[verdict.Node]bool
	abstained  map[verdict.Node]bool // witnesses that report no known outcome, such as CPU-starved ones; they are not judged
}

// add takes the reply of the witness of some paths.
func (f *findings) add(paths []verdict.Path, reply *pb.ProbeReply, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kind := errs.KindOf(err)
	f.unanswered[paths[0].From] = kind == errs.Unavailable || kind == errs.Deadline
	f.ports[paths[0].From] = verdict.Port{Speed: reply.GetPort().GetSpeed(), Configured: reply.GetPort().GetConfigured()}
	results := reply.GetResults()
	if len(results) != len(paths) {
		return
	}
	f.abstained[paths[0].From] = true
	for i, p := range paths {
		r := results[i]
		if symptom, known := symptoms[r.GetOutcome()]; known {
			f.abstained[p.From] = false
			p.Symptom = symptom
			p.RoundTrip, p.Transfer = time.Duration(r.GetRoundTripNs()), time.Duration(r.GetTransferNs())
			f.paths = append(f.paths, p)
			f.traffic[p.To] = max(f.traffic[p.To], r.GetTraffic())
		}
	}
}

// symptoms maps the probe outcomes that are evidence about the network to their symptoms. It is immutable.
var symptoms = map[pb.Outcome]verdict.Symptom{
	pb.Outcome_REACHED:          verdict.None,
	pb.Outcome_NO_CONTROL:       verdict.NoControl,
	pb.Outcome_NO_DATA:          verdict.NoData,
	pb.Outcome_NO_ANSWER:        verdict.NoAnswer,
	pb.Outcome_NO_LARGE_PACKETS: verdict.NoLargePackets,
}
