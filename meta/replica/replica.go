package replica

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
	"strake/internal/vfs"
)

// Options configures a Replica. All fields except Lead, Resign, Logger and Timing must be set.
type Options struct {
	ID       string // the address that this server advertises, its name in raft
	FS       vfs.FS // its own directory
	Machine  Machine
	Listener net.Listener // accepts raft connections
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	// Lead runs while this server leads. It is called once everything that earlier leaders acknowledged has been
	// applied, and must return soon after ctx ends.
	Lead func(ctx context.Context, term uint64)
	// Resign makes this server step down as leader whenever it delivers a value.
	Resign <-chan struct{}
	// Fatal is called once, on a new goroutine, when this server can't continue: its log has failed, hangs or is
	// corrupt, a command can't be applied, or the server was removed from the cell. The process must then exit.
	Fatal  func(error)
	Logger *slog.Logger
	Timing Timing

	wrapStore func(store) store // for tests: injects faults below the guard
}

// Replica is one member of the group. Safe for concurrent use.
type Replica struct {
	id   raft.ServerID
	opts Options
	log  *slog.Logger
	disk *disk
	fsm  *fsm

	peers     *peers
	reads     rounds
	proposals chan struct{} // semaphore with one slot for each proposal in flight
	// verifying is a semaphore with one slot, held during a leadership check or the leader's own removal. raft shuts
	// itself down after that removal, and never responds to a check that is still queued.
	verifying chan struct{}
	readyTerm atomic.Uint64 // the term in which this server leads and has caught up; else 0

	mu      sync.Mutex
	raft    *raft.Raft     // guarded by mu until Start; nil before
	net     *transport     // guarded by mu until Start
	closing bool           // guarded by mu
	closed  chan struct{}  // closed when closing is set
	wg      sync.WaitGroup // all goroutines not counted in pending; Add under mu while not closing
	pending sync.WaitGroup // goroutines that wait for a raft response; Add under mu while not closing
}

// Open opens a member's directory and verifies everything in it. The replica does not take part in the group until
// Start. Errors: Busy if another process holds the directory; Corrupt, with a hint on how to rejoin, if the log or
// the newest snapshot is damaged; InvalidArgument if the directory belongs to another member.
func Open(opts Options) (*Replica, error) {
	opts.Timing = opts.Timing.withDefaults()
	opts.Logger = loggerOr(opts.Logger)
	r := &Replica{
		id: raft.ServerID(opts.ID), log: opts.Logger, peers: newPeers(),
		proposals: make(chan struct{}, maxProposals), verifying: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	fatal := opts.Fatal
	opts.Fatal = func(err error) {
		r.log.Error("server shutting down", "err", err)
		fatal(err)
	}
	r.opts = opts
	d, err := openDisk(opts)
	if err != nil {
		return nil, err
	}
	r.disk = d
	r.fsm = &fsm{machine: opts.Machine, fail: d.guard.fail}
	return r, nil
}

// HasState reports whether the directory held raft state when it was opened.
func (r *Replica) HasState() bool { return r.disk.state }

// Wiped reports whether the directory belonged to a member and has lost its state. Such a server no
// longer knows its votes or the entries that it acknowledged, so it may start only after it has been
// removed from the cell and added again.
func (r *Replica) Wiped() bool { return r.disk.lost }

// Empty reports whether this directory has never held raft state.
func (r *Replica) Empty() bool {
	hadState, _ := r.disk.guard.history()
	return !hadState
}

// Formed reports whether this member has ever stored a command. If so, the group may have acknowledged something.
func (r *Replica) Formed() bool {
	_, formed := r.disk.guard.history()
	return formed
}

// Start joins the group with the state on disk. If there is none, the leader supplies it. If members is not empty,
// Start first bootstraps a group of those members, which requires an empty directory.
func (r *Replica) Start(members []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closing {
		return errs.New(errs.Closed, "start", "the server is stopping")
	}
	config := r.opts.Timing.config(r.id, r.log)
	if len(members) > 0 {
		if r.disk.state || r.disk.lost {
			return errs.New(errs.Conflict, "form the cell", "this server's directory is not empty")
		}
		err := raft.BootstrapCluster(config, r.disk.guard, r.disk.guard, r.disk.snaps, nil, configurationOf(members))
		if err != nil {
			return errs.As(err, errs.Internal, "form the cell")
		}
	}
	stream := newStream(r.opts)
	r.net = &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: stream,
			Logger: config.Logger, MaxPool: connsPerPeer, Timeout: r.opts.Timing.RPC, MaxRPCsInFlight: rpcsInFlight,
		}),
		stream: stream, peers: r.peers,
	}
	rf, err := r.newRaft(config)
	if err != nil {
		r.net.Close()
		return unreadable(errors.Join(r.fsm.restoreError(), err), errs.Corrupt, "start from the log")
	}
	r.disk.guard.running.Store(true)
	r.fsm.running.Store(true)
	r.raft = rf
	r.wg.Go(r.watch)
	r.wg.Go(r.advanceIncarnations)
	return nil
}

// newRaft creates the raft instance. raft panics when it can't read a log entry. newRaft recovers from that and
// returns the guard's error, which is more informative.
func (r *Replica) newRaft(config *raft.Config) (rf *raft.Raft, err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if err = r.disk.guard.failure(); err == nil {
			panic(p)
		}
	}()
	return raft.NewRaft(config, r.fsm, r.disk.guard, r.disk.guard, r.disk.snaps, r.net)
}

func configurationOf(members []string) raft.Configuration {
	var c raft.Configuration
	for _, m := range members {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(m), Address: raft.ServerAddress(m)})
	}
	return c
}

// SetCell records the cell in the marker. It is called after FormCell has been applied.
func (r *Replica) SetCell(cell uint64) error { return r.disk.mark(r.opts.ID, cell) }

// Cell returns the cell that the marker names. It returns 0 if there is none or if the directory lost its state.
func (r *Replica) Cell() uint64 {
	if r.disk.lost {
		return 0
	}
	r.disk.mu.Lock()
	defer r.disk.mu.Unlock()
	return r.disk.marker.Cell
}

// started returns the raft instance, or Unavailable before Start.
func (r *Replica) started() (*raft.Raft, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.raft == nil {
		return nil, errs.New(errs.Unavailable, "", "%s is not a member of a cell yet", r.id)
	}
	return r.raft, nil
}

// spawn starts a goroutine that Close waits for. It returns false if the replica is closing.
func (r *Replica) spawn(f func()) bool { return r.run(&r.wg, f) }

// spawnRequest starts a goroutine that sends raft a request and waits for the response. It returns false if the
// replica is closing.
func (r *Replica) spawnRequest(f func()) bool { return r.run(&r.pending, f) }

func (r *Replica) run(group *sync.WaitGroup, f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closing {
		return false
	}
	group.Go(f)
	return true
}
