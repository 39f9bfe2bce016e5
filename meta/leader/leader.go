package leader

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/meta/fleet/links"
	"strake/meta/fleet/readiness"
	"strake/meta/peers"
	"strake/meta/qos/objective"
	"strake/meta/qos/share"
	"strake/meta/repair"
	"strake/meta/repair/reconcile"
	"strake/meta/session"
	"strake/meta/space"
	"strake/meta/space/alloc"
	"strake/meta/state"
	"strake/proto/pb"
)

// Config holds what a Leader needs besides its Store.
type Config struct {
	Timing Timing
	// MinGarbage is how many bytes of garbage a volume without a writer must hold to be
	// collected; 0 means the planner's default.
	MinGarbage uint64
	// Superseded is called when a chunk server reports a later restore of the cell.
	Superseded func(witness string)
	// ProbesLinks says that there is a network to probe, which simulators lack. links.Config explains the rest.
	ProbesLinks bool
	Policy      network.Policy
	Resign      func()
}

// Leader holds the controllers of one metadata server. They are idle outside a term.
type Leader struct {
	Timing     Timing
	Store      *consensus.Store
	Planner    *repair.Planner
	Chunks     *fleet.Client
	Alive      *fleet.Liveness
	Slow       *fleet.SlowDevices
	Prober     *fleet.Prober
	Links      *links.Monitor
	Readiness  *readiness.Tracker
	Rejections fleet.Rejections
	Sessions   *session.Table
	Barriers   *session.Barriers
	Moves      session.MoveLimiter
	Blocked    session.BlockedWriters
	Space      *space.Governor
	Allocator  *alloc.Allocator
	Reports    repair.Reports
	Vacating   session.Vacating
	Shards     *repair.Shards
	Orphans    *repair.Orphans
	Rebuilder  *repair.Rebuilder
	Shares     *share.Controller
	Objectives *objective.Service
	Peers      peers.Members
	Leaves     peers.Leaves
	EventLog   eventlog.Log
	endangered atomic.Bool   // at the last scan, a server was in maintenance and some segment had no redundancy
	Relocated  atomic.Uint64 // bytes that garbage collection has moved at this server's request

	rt          task.Runtime
	log         *slog.Logger
	superseded  func(witness string)
	wake        chan struct{} // buffer of one: the control loop may have work
	leading     atomic.Bool
	probesLinks bool
	leavers     leavers

	mu   sync.Mutex
	down map[layout.ServerID]bool // guarded by mu: servers whose writers must be told of a failure
}

// New connects the controllers.
func New(store *consensus.Store, cfg Config) *Leader {
	t, rt := cfg.Timing.withDefaults(), store.Runtime
	limits := t.limits()
	limits.GarbageLeast = cmp.Or(cfg.MinGarbage, limits.GarbageLeast)
	l := &Leader{Timing: t, Store: store, rt: rt, log: store.Log, superseded: cfg.Superseded, wake: make(chan struct{}, 1), down: map[layout.ServerID]bool{}}
	l.leavers.byID = map[layout.ServerID]*leaver{}
	l.Planner = repair.NewPlanner(rt, limits, max(t.ServerSilence/2, 2*t.Control))
	l.Alive = fleet.NewLiveness(rt, t.ServerSilence)
	l.Links = links.New(links.Config{Store: store, Alive: l.Alive, EventLog: &l.EventLog, Policy: cfg.Policy, Silence: t.ServerSilence, Hold: t.LimpingHold,
		Failed: l.linkFailed, StopTimeouts: l.Planner.StopClock, Resign: cfg.Resign})
	l.probesLinks = cfg.ProbesLinks
	if l.probesLinks {
		store.Dial = l.Links.Guard(store.Dial)
	}
	l.Chunks = &fleet.Client{Runtime: rt, Dial: store.Dial, Timeout: t.ChunkCall}
	l.Slow = fleet.NewSlowDevices(t.LimpingHold, l.Planner.Now, l.Links)
	l.Prober = fleet.NewProber(l.Alive, l.Chunks)
	l.Readiness = readiness.New(readiness.Config{Runtime: rt, View: store.View, Alive: l.Alive, Timeout: t.ServerSilence,
		Status: l.Chunks.Status, Probe: l.Links.ProbeServer, Missing: l.Reports.TakeUnfinalized, Disabled: !l.probesLinks})
	l.Sessions = session.NewTable(rt, t.SessionTTL, l.Planner.Renewed)
	l.Blocked.View = store.View
	l.Barriers = session.NewBarriers(store, l.Sessions)
	l.Space = space.New(store, l.Alive, l.Sessions, l.Planner.WillClean)
	l.Space.FaultyLink = l.Links.Faulty
	l.Allocator = alloc.New(store, l.Alive, l.Chunks, l.Prober, l.Space)
	l.Allocator.Avoid = func() []layout.ServerID { return append(l.Links.FaultyServers(), l.Leaving()...) }
	l.Allocator.Misplaced = l.Planner.TierChanged
	l.Shards = repair.NewShards(store, l.Chunks, &l.Reports)
	l.Orphans = repair.NewOrphans(store, l.Alive, l.Planner)
	l.Rebuilder = &repair.Rebuilder{Store: store, Alive: l.Alive, Chunks: l.Chunks, Planner: l.Planner, Orphans: l.Orphans, Timeout: t.RebuildCall, Poll: t.Control}
	l.Shares = share.New(store, l.Alive)
	l.Objectives = objective.New(store, &l.EventLog)
	l.Peers.Alive = func(id layout.SessionID) bool {
		_, exists := store.View().Session(id)
		return exists
	}
	l.Leaves.Runtime, l.Leaves.View, l.Leaves.Wake = rt, store.View, l.Wake
	store.Caused = func(ctx context.Context, r state.Result) {
		if caller := identity.FromContext(ctx); caller.Name != "" && caller.Role&identity.Servers == 0 {
			l.EventLog.Attribute(r.Index, len(r.Events), caller.String())
		}
	}
	return l
}

// Lead runs the controllers for one term of a formed cell, until ctx ends.
func (l *Leader) Lead(ctx context.Context, term uint64) {
	view := l.Store.View()
	l.Sessions.Begin(term, view.Sessions())
	defer l.Sessions.End()
	l.Planner.Begin()
	defer l.Planner.End()
	l.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		p.ShortOfSpace, p.InMaintenance = l.Space.Short, l.holdsOffRebuild
		p.Repackable = l.Space.Repackable
		p.FaultyLink = l.Links.Faulty
		p.MovesPaused, p.Vacate = fleet.RackMovesPaused, l.Vacating.Add
	})
	l.Alive.Begin()
	l.Readiness.Begin()
	l.Space.Begin()
	l.Slow.Begin()
	l.Moves.Begin(l.rt.Now())
	l.Rebuilder.Meter.Begin()
	l.Shares.Begin()
	l.Objectives.Begin()
	l.Peers.Begin(term, l.rt.Now())
	l.Leaves.Begin()
	for _, srv := range view.Servers() {
		if !srv.Up {
			l.noteDown(srv.ID)
		}
	}
	l.leading.Store(true)
	defer l.leading.Store(false)
	l.run(ctx)
}

// Leading reports whether Lead has set up a term that has not ended.
func (l *Leader) Leading() bool { return l.leading.Load() }

// TakesWork reports whether a chunk server may be given a name server or a job.
func (l *Leader) TakesWork(srv *state.Server) bool {
	return srv.Up && l.Alive.Up(srv.ID) && !l.Alive.Pausing(srv.ID) && !l.Links.Faulty(srv.ID)
}

// Wake makes the control loop run soon.
func (l *Leader) Wake() { task.Notify(l.wake) }

// Applied handles the events of a command, on every metadata server. Every server keeps the event log, so
// that the next leader has it; only the leader acts on events. It does not block.
func (l *Leader) Applied(at time.Time, events []state.Event) {
	if !at.IsZero() {
		l.EventLog.Record(l.Store.View(), at, events)
	}
	if !l.Leading() {
		return
	}
	for _, e := range events {
		switch e := e.(type) {
		case state.SessionOpened:
			l.Sessions.Opened(e.Session)
		case state.SessionEnded:
			l.Sessions.Ended(e.Session)
		case state.LeaseTaken:
			if e.Old != 0 {
				l.Sessions.Notify(e.Old, &pb.SessionEvent{Kind: pb.SessionEvent_LEASE_LOST, Volume: uint64(e.Volume)})
			}
		case state.ServerRegistered:
			srv, _ := l.Store.View().Server(e.Server)
			l.Alive.Forget(srv.Devices)
			l.Prober.Forget(&srv)
			l.Links.Forget(srv.ID)
			l.Alive.Restarted(srv.ID)
			l.leavers.forget(srv.ID)
			l.recordHeartbeat(e.Server, nil)
		case state.ServerWentDown:
			l.noteDown(e.Server)
		case state.DeviceStateChanged:
			if d, _ := l.Store.View().Device(e.Device); e.New == state.DeviceDown {
				l.noteDown(d.Server)
			}
		case state.ClassChanged, state.ClassRemoved:
			l.Objectives.Clients.ClassesChanged(l.rt.Now(), l.Store.View())
		case state.ShardReplaced:
			l.Reports.Forget(e.Shard)
		case state.ShardRepaired:
			l.Reports.Forget(e.Shard)
		}
		if makesWork(e) {
			l.Wake()
		}
		eventlog.Print(l.log, e)
	}
}

// makesWork reports whether an event may give the planner a task.
func makesWork(e state.Event) bool {
	switch e.(type) {
	case state.ServerRegistered, state.ServerWentUp, state.ServerWentDown, state.SessionEnded, state.LeaseExpired,
		state.SegmentSealed, state.SegmentDropped, state.SegmentRetired, state.VolumePurged, state.SnapshotGone, state.VolumeRolledBack,
		state.ShardLost, state.DeviceStateChanged:
		return true
	}
	return false
}

// linkFailed moves the writers away from a server whose link is faulty.
func (l *Leader) linkFailed(id layout.ServerID) {
	l.noteDown(id)
	l.Wake()
}

// noteDown queues a notice to the writers on a server that is down or has a device that is down.
func (l *Leader) noteDown(id layout.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down[id] = true
}

// notifyWriters tells the sessions with unsealed segments on failed devices or behind faulty links to fail
// over.
func (l *Leader) notifyWriters() {
	l.mu.Lock()
	ids := slices.Sorted(maps.Keys(l.down))
	clear(l.down)
	l.mu.Unlock()
	view := l.Store.View()
	for _, id := range ids {
		srv, _ := view.Server(id)
		for _, device := range srv.Devices {
			if d, _ := view.Device(device); srv.Up && d.State != state.DeviceDown && !l.Links.Faulty(id) {
				continue
			}
			for seg := range view.AllOnDevice(device, 0) {
				if seg.Unsealed() {
					v, _ := view.Volume(seg.Volume)
					l.Sessions.Notify(v.Holder, &pb.SessionEvent{Kind: pb.SessionEvent_SERVER_DOWN, Server: uint64(id)})
				}
			}
		}
	}
}
