package sim

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"strake/e2e/sim/des"
	"strake/e2e/sim/disk"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/internal/version"
	"strake/meta/replica"
	"strake/meta/server"
	"strake/meta/state"
	"strake/proto/pb"
)

const metaServers = 3

// The leader's timeouts are shorter than the defaults, so that they expire within a seed.
const (
	sessionTTL   = 6 * time.Second
	rebuildAfter = 8 * time.Second
)

func metaTiming() server.Timing {
	return server.Timing{SessionTTL: sessionTTL, Control: 200 * time.Millisecond, CleanAfter: 3 * time.Second,
		RebuildAfter: rebuildAfter, DeleteAfter: 5 * time.Second, RebuildCall: time.Minute}
}

// metaService is the metadata service: an ordered log in place of Raft, three state machines
// that apply it, and the shipped server on the leader.
type metaService struct {
	s        *Sim
	log      [][]byte
	replicas [metaServers]*metaReplica
	leader   int         // -1 means none
	term     *term       // the current or last one
	pending  []*proposal // not committed yet, in order
}

// metaReplica is one metadata server.
type metaReplica struct {
	des.Process
	m       *metaService
	number  int
	machine *server.Machine
	applied int
	behind  bool // an apply is scheduled
}

// term is one leader's term. It implements server.Replica.
type term struct {
	server.Replica // members never change
	m              *metaService
	on             *metaReplica
	number         uint64
	rt             *fiber.Runtime
	server         *server.Server
	handlers       map[string]handler               // by method
	corrupt        map[layout.SegmentID]layout.Mask // shards that were reported before their seal
}

// proposal is a command that waits to be committed.
type proposal struct {
	cmd  []byte
	done func(state.Result)
}

// newMetaService returns a service without a leader, whose log has formed the cell.
func newMetaService(s *Sim, shardLength layout.ShardOffset) *metaService {
	// A cell at a lower level would have to be raised before the first commands of the seed.
	form := state.FormCell{Cell: disk.CellID, ShardLength: shardLength, Version: uint32(version.Base)}
	if s.opts.teams() {
		form.Version = uint32(version.ACLs)
	}
	m := &metaService{s: s, leader: -1, term: &term{}, log: [][]byte{state.Encode(form)}}
	for i := range m.replicas {
		m.replicas[i] = &metaReplica{Process: des.Process{Loop: s.Loop, Node: des.Node(i), Up: true}, m: m, number: i, machine: server.NewMachine(nil)}
	}
	return m
}

// view returns the leader's state, or some server's if there is no leader.
func (m *metaService) view() *state.View { return m.replicas[max(m.leader, 0)].machine.View() }

// elect makes a server the leader. The seed decides how many of the old leader's pending proposals are
// committed. Their callers get no reply.
func (m *metaService) elect(number int) {
	m.stepDown()
	for _, p := range m.pending {
		if !m.s.Chance(500) {
			break // the log has no gaps: what follows is lost too
		}
		m.log = append(m.log, p.cmd)
		m.s.Rare("a command committed by a later leader, its reply lost")
	}
	r := m.replicas[number]
	r.catchUp(len(m.log))
	t := &term{m: m, on: r, number: m.term.number + 1, rt: fiber.New(&r.Process, &m.s.bench.pool), corrupt: map[layout.SegmentID]layout.Mask{}}
	t.server = server.New(server.Options{Replica: t, Machine: r.machine, Runtime: t.rt, Dial: t.dial, Logger: slog.New(slog.DiscardHandler),
		Peek:   func(*pb.PeekRequest) *pb.PeekReply { return &pb.PeekReply{Reads: state.Version} },
		Timing: metaTiming(), MinGarbage: 4 * minGarbage})
	t.handlers = map[string]handler{}
	t.server.Register(t)
	m.leader, m.term, m.pending = number, t, nil
	m.s.Note("leader", uint64(number), t.number)
	t.rt.Go(func() { t.server.Lead(context.Background(), t.number) })
}

// stepDown ends the leader's term.
func (m *metaService) stepDown() {
	if m.leader >= 0 {
		m.leader = -1
		m.term.rt.Kill()
	}
}

// submit proposes a command. It is committed a little later and done is called, unless the
// term ends first.
func (m *metaService) submit(cmd state.Command, done func(state.Result)) {
	m.propose(state.Encode(cmd), done)
}

func (m *metaService) propose(cmd []byte, done func(state.Result)) {
	t := m.term
	m.pending = append(m.pending, &proposal{cmd, done})
	m.s.After(m.s.Between(100*time.Microsecond, 1500*time.Microsecond), func() { t.rt.Do(m.commit) })
}

// commit commits the oldest proposal.
func (m *metaService) commit() {
	p := m.pending[0]
	m.pending, m.log = m.pending[1:], append(m.log, p.cmd)
	result := m.term.on.catchUp(len(m.log))
	m.term.server.Happened(time.Time{}, result.Events)
	m.term.checkMarked(result.Events)
	for _, r := range m.replicas {
		r.follow()
	}
	p.done(result)
}

// Propose implements server.Replica.
func (t *term) Propose(ctx context.Context, cmd []byte) (any, error) {
	var result state.Result
	err := t.rt.Await(ctx, func(done func()) {
		t.m.propose(cmd, func(r state.Result) { result = r; done() })
	})
	return result, err
}

// Read implements server.Replica. There is one leader at a time, and it has applied
// everything that is committed.
func (t *term) Read(context.Context) error { return nil }

// Members implements server.Replica. The leader is the only member that it reports.
func (t *term) Members() []replica.Member { return []replica.Member{{Leader: true}} }

// follow makes a follower apply the log, with lag.
func (r *metaReplica) follow() {
	if r.behind || r.applied == len(r.m.log) {
		return
	}
	r.behind = true
	r.Loop.After(r.Loop.Between(200*time.Microsecond, 40*time.Millisecond), func() {
		r.behind = false
		r.catchUp(len(r.m.log))
	})
}

// catchUp applies the log up to entry n, and returns the last result.
func (r *metaReplica) catchUp(n int) (last state.Result) {
	for s := r.m.s; r.applied < n; {
		entry := r.m.log[r.applied]
		r.applied++
		result, err := r.machine.Apply(uint64(r.applied), time.Time{}, entry)
		if err != nil {
			s.Fail("%v", err)
			return last
		}
		last = result.(state.Result)
		if r.applied > s.seen {
			cmd, _ := state.Decode(entry) // Apply has decoded it
			s.seen = r.applied
			s.committed(cmd, &last, r.machine.View())
		}
	}
	return last
}

// snapshot returns the server's state in its stored form.
func (r *metaReplica) snapshot() []byte {
	var b bytes.Buffer
	if _, err := r.machine.View().Snapshot().WriteTo(&b); err != nil {
		r.m.s.Fail("snapshot: %v", err)
	}
	return b.Bytes()
}

// restart makes a metadata server continue from its own snapshot, and checks that this
// changes nothing.
func (r *metaReplica) restart() {
	before := r.snapshot()
	if err := r.machine.Restore(bytes.NewReader(before)); err != nil || !bytes.Equal(before, r.snapshot()) {
		r.m.s.Fail("metadata server %d restored another state than it had (%v)", r.number, err)
	}
	r.m.s.Note("metadata server restarts", uint64(r.number))
}

// checkReplicasAgree checks that all metadata servers reach the same, valid state.
func (m *metaService) checkReplicasAgree() {
	for _, r := range m.replicas {
		r.catchUp(len(m.log))
		if !bytes.Equal(m.replicas[0].snapshot(), r.snapshot()) {
			m.s.Fail("metadata server %d has another state than server 0 at log index %d", r.number, r.applied)
		}
		if err := r.machine.View().Check(); err != nil {
			m.s.Fail("metadata server %d: %v", r.number, err)
		}
	}
}

// committed passes a command to the oracle, and to the faults and checks that need the servers.
func (s *Sim) committed(cmd state.Command, r *state.Result, view *state.View) {
	s.Oracle.Committed(cmd, r, view)
	if c, ok := cmd.(state.CloseEpoch); ok && r.Err == nil && c.Undecided == "" && !r.Repeat {
		s.closed(c.Volume, c.Epoch)
	}
	for _, e := range r.Events {
		if e, ok := e.(state.ShardReplaced); ok {
			s.replaced(view, e)
		}
	}
}
