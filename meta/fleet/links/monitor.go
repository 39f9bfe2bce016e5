package links

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/meta/fleet/links/verdict"
	"strake/proto/linkprobe"
	"strake/proto/pb"
)

// Config holds what a Monitor needs. All fields but Resign are required.
type Config struct {
	Store    *consensus.Store
	Alive    *fleet.Liveness
	EventLog *eventlog.Log
	Policy   network.Policy
	Silence  time.Duration // a server without a heartbeat for this long is down
	Hold     time.Duration // how long a faulty link must work before it is used again

	// Failed is called when a chunk server's link is found faulty.
	Failed func(layout.ServerID)
	// StopTimeouts stops or restarts the clock by which servers go down and sessions expire.
	StopTimeouts func(stopped bool)
	// Resign makes this server step down as leader. It does not block.
	Resign func()
}

// Monitor watches the links during a term. Outside of Run it finds none faulty. It is safe for concurrent use.
type Monitor struct {
	cfg   Config
	calls calls

	mu       sync.Mutex // guards all below
	judge    *verdict.Judge
	faulty   []layout.ServerID          // the judge's verdicts on chunk servers
	served   map[layout.ServerID]uint64 // bytes per second, including RDMA, which an interface's counters omit
	isolated bool                       // the leader's own link is dropping the heartbeats

	// These fields persist across terms.
	disruptions  disruptions
	ledUntil     time.Time // the end of this server's last term
	resignations int
	resignedAt   time.Time
}

// New returns a Monitor.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg}
	m.reset()
	return m
}

func (m *Monitor) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge = verdict.New(verdict.Limits{TransferBytes: linkprobe.TransferBytes, FastTransfer: linkprobe.FastTransfer,
		StalledTransfer: linkprobe.Timeout / 4, Hold: m.cfg.Hold})
	m.faulty, m.isolated = nil, false
	m.served = map[layout.ServerID]uint64{}
}

// Run monitors the links for one term, until ctx ends. It proposes no commands, because a leader with a
// faulty link may be unable to commit them.
func (m *Monitor) Run(ctx context.Context) {
	m.beginTerm()
	defer m.endTerm()
	defer m.reset()
	var loops sync.WaitGroup
	loops.Go(func() { m.runRounds(ctx) })
	loops.Go(func() { m.watchHeartbeats(ctx) })
	loops.Wait()
}

// Heartbeat takes a chunk server's heartbeat.
func (m *Monitor) Heartbeat(id layout.ServerID, r *pb.HeartbeatRequest) {
	var served uint64
	for _, d := range r.GetDemands() {
		if d.GetTenant() == 0 { // The per-tenant entries are included in these totals.
			served += uint64(max(0, d.GetServed().GetBytes()))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.served[id] = served
}

// Forget drops what is known of a chunk server that has restarted.
func (m *Monitor) Forget(id layout.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge.Forget(verdict.Node{Server: id})
	m.updateFaulty(id)
}

// updateFaulty copies the judge's verdict on a chunk server. The caller holds mu.
func (m *Monitor) updateFaulty(id layout.ServerID) {
	m.faulty = slices.DeleteFunc(m.faulty, func(other layout.ServerID) bool { return other == id })
	if m.judge.Fault(verdict.Node{Server: id}).Symptom != verdict.None {
		m.faulty = append(m.faulty, id)
	}
}

func (m *Monitor) fault(n verdict.Node) verdict.Fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judge.Fault(n)
}

// Faulty reports whether a chunk server's link is faulty.
func (m *Monitor) Faulty(id layout.ServerID) bool {
	return m.fault(verdict.Node{Server: id}).Symptom != verdict.None
}

// FaultyServers lists the chunk servers whose links are faulty.
func (m *Monitor) FaultyServers() []layout.ServerID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.faulty)
}

// Suspected reports whether a chunk server's link is faulty or may be.
func (m *Monitor) Suspected(id layout.ServerID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judge.Suspected(verdict.Node{Server: id})
}

// Isolated reports whether the leader's own link prevents it from receiving most chunk servers' heartbeats.
func (m *Monitor) Isolated() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isolated
}
