package readiness

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// maxChecks limits the checks in flight, and maxQueued those that wait. A server that finds the queue
	// full is queued by a later heartbeat.
	maxChecks = 16
	maxQueued = 4096
	// A server that is not ready after overdueAfter needs an operator's attention. From then on it is
	// checked only once per Config.Timeout.
	overdueAfter = 10 * time.Second
	// awaitPoll is the polling interval of Await.
	awaitPoll = 20 * time.Millisecond
)

// Config holds what a Tracker needs.
type Config struct {
	Runtime task.Runtime
	View    func() *state.View
	Alive   *fleet.Liveness
	Timeout time.Duration // bounds each call of a check, and Await

	// Status calls a server's control address.
	Status func(context.Context, *state.View, layout.ServerID) (*pb.ChunkStatusReply, error)
	// Probe has a witness probe a server's addresses.
	Probe func(ctx context.Context, witness, srv *state.Server) (*pb.Result, error)
	// Missing records the missing shards that the replicated state cannot record yet.
	Missing func(*state.View, []*pb.ShardRef)
	// Disabled makes every device count as ready. It is for simulators, which have no network to probe.
	Disabled bool
}

// Tracker tracks the readiness of devices. It is safe for concurrent use.
type Tracker struct {
	cfg   Config
	queue chan layout.ServerID

	mu      sync.Mutex
	servers map[layout.ServerID]*record // guarded by mu, as are the records' fields
}

// record is what the leader knows about one registration of a server.
type record struct {
	progress
	registered uint64    // state.Server.Registered
	since      time.Time // the first heartbeat
	checking   bool      // a check is queued or in flight
	checked    time.Time // the end of the last check
}

// New returns a Tracker for which no device is ready.
func New(cfg Config) *Tracker {
	t := &Tracker{cfg: cfg, queue: make(chan layout.ServerID, maxQueued)}
	t.Begin()
	return t
}

// Begin starts a term.
func (t *Tracker) Begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.servers = map[layout.ServerID]*record{}
}

// Heartbeat queues a check of a server, unless it is ready. It does not block.
func (t *Tracker) Heartbeat(view *state.View, srv *state.Server) {
	if t.cfg.Disabled {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now, r := t.cfg.Runtime.Now(), t.servers[srv.ID]
	if r == nil || r.registered < srv.Registered {
		r = &record{registered: srv.Registered, since: now}
		t.servers[srv.ID] = r
	}
	tooSoon := now.Sub(r.since) > overdueAfter && now.Sub(r.checked) < t.cfg.Timeout
	if r.checking || tooSoon || len(r.waits(view, srv)) == 0 {
		return
	}
	select {
	case t.queue <- srv.ID:
		r.checking = true
	default:
	}
}

// Run performs the checks until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	var workers sync.WaitGroup
	for range maxChecks {
		workers.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case id := <-t.queue:
					t.update(ctx, id)
				}
			}
		})
	}
	workers.Wait()
}

// update checks a server, and records the result. If the server registers meanwhile, the result goes to a
// record that is no longer in use.
func (t *Tracker) update(ctx context.Context, id layout.ServerID) {
	view := t.cfg.View()
	srv, _ := view.Server(id)
	t.mu.Lock()
	r, current := t.current(&srv)
	was, since := r.progress, r.since
	t.mu.Unlock()
	if !current {
		return
	}
	next := t.check(ctx, view, &srv, was, since)
	t.mu.Lock()
	defer t.mu.Unlock()
	r.progress, r.checking, r.checked = next, false, t.cfg.Runtime.Now()
}

// current returns the record of a server's registration, or else an empty one. The caller holds mu.
func (t *Tracker) current(srv *state.Server) (_ *record, found bool) {
	if r := t.servers[srv.ID]; r != nil && r.registered == srv.Registered {
		return r, true
	}
	return &record{since: t.cfg.Runtime.Now()}, false
}

// Waits lists the devices that are not ready, in the order of their servers. It omits those that are down.
func (t *Tracker) Waits(view *state.View) (list []Wait) {
	if t.cfg.Disabled {
		return nil
	}
	servers := slices.DeleteFunc(view.Servers(), func(srv state.Server) bool { return !t.cfg.Alive.Present(srv.ID) })
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.cfg.Runtime.Now()
	for i := range servers {
		r, _ := t.current(&servers[i])
		for _, w := range r.waits(view, &servers[i]) {
			w.Overdue = now.Sub(r.since) > overdueAfter && w.Step != OldSweep
			list = append(list, w)
		}
	}
	return list
}

// Await waits, for at most Config.Timeout, for the devices with shards that can be expected to become ready soon.
func (t *Tracker) Await(ctx context.Context) {
	ctx, cancel := t.cfg.Runtime.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()
	for {
		view := t.cfg.View()
		soon := func(w Wait) bool { return !w.Overdue && !view.Empty(w.Device) }
		if !slices.ContainsFunc(t.Waits(view), soon) || t.cfg.Runtime.Sleep(ctx, awaitPoll) != nil {
			return
		}
	}
}
