package watch

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/activity"
	"strake/internal/errs"
)

const (
	// statusTimeout is long enough for a leader election.
	statusTimeout = 7 * time.Second
	// readTimeout bounds the other requests, some of which go to every chunk server.
	readTimeout = time.Minute
	// The delay after a poll is pollDelayFactor times as long as the poll took, up to maxPollDelay, so that
	// a large or overloaded cell is polled less often.
	pollDelayFactor = 4
	maxPollDelay    = time.Minute
	// deniedDelay is the delay after a poll is denied. It is long because the cell writes each denial to its
	// audit log.
	deniedDelay = time.Hour
	// MaxEvents is the number of recent events in a State.
	MaxEvents = 1000
)

// Watcher polls one cell. It is safe for concurrent use.
type Watcher struct {
	config              client.Config
	interval            time.Duration
	cell                atomic.Pointer[client.Cell] // nil while there is no connection
	catalog             catalog
	checkpoints, access demand

	mu    sync.Mutex
	state State // guarded by mu
}

// New returns a Watcher that polls at an interval once Run is called.
func New(config client.Config, interval time.Duration) *Watcher {
	return &Watcher{config: config, interval: interval, checkpoints: make(demand), access: make(demand), catalog: catalog{scanning: make(chan struct{}, 1)}}
}

// State returns the latest state. It does not wait for the cell.
func (w *Watcher) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

func (w *Watcher) change(f func(*State)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.state)
}

// Run polls until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for {
		err := w.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		err = w.explain(ctx, err)
		w.change(func(s *State) { s.Status.Err = err })
		if !w.waitForNextPoll(ctx, 0, err) {
			return
		}
	}
}

// explain distinguishes a lost quorum from a cell that cannot be reached.
func (w *Watcher) explain(ctx context.Context, err error) error {
	if errs.KindOf(err) != errs.Unavailable {
		return err
	}
	if lost := client.CheckQuorum(ctx, w.config); lost != nil {
		return lost
	}
	return err
}

// follow connects, and polls until the cell's status cannot be read.
func (w *Watcher) follow(ctx context.Context) error {
	cell, err := client.Dial(ctx, w.config)
	if err != nil {
		return err
	}
	defer cell.Close() // it has nothing to flush
	w.change(func(s *State) {
		if s.Status.Known() && s.Status.Value.Cell != cell.ID() {
			*s = State{} // another cell has taken over the address
		}
		s.Tenant = cell.Tenant()
	})
	w.cell.Store(cell)
	defer w.cell.Store(nil)

	var polls sync.WaitGroup
	defer polls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, read := range w.readers(cell) {
		polls.Go(func() { w.poll(ctx, read) })
	}
	polls.Go(func() { w.access.serve(ctx, into(w, &w.state.Access, cell.Access)) })
	polls.Go(func() {
		w.checkpoints.serve(ctx, into(w, &w.state.Checkpoints, func(ctx context.Context) ([]checkpoint.Info, error) { return checkpoint.List(ctx, cell, "") }))
	})
	return w.pollStatus(ctx, cell)
}

func (w *Watcher) pollStatus(ctx context.Context, cell *client.Cell) error {
	for {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, statusTimeout)
		status, err := cell.Status(limited)
		cancel()
		if err != nil {
			return err
		}
		w.change(func(s *State) { s.Status.update(status, nil) })
		if !w.waitForNextPoll(ctx, time.Since(began), nil) {
			return ctx.Err()
		}
	}
}

// A reader reads one part of the state and publishes it.
type reader func(context.Context) error

func (w *Watcher) poll(ctx context.Context, read reader) {
	for {
		began := time.Now()
		err := read(ctx)
		if !w.waitForNextPoll(ctx, time.Since(began), err) {
			return
		}
	}
}

// waitForNextPoll waits until the next poll is due. It returns false if ctx ends first.
func (w *Watcher) waitForNextPoll(ctx context.Context, took time.Duration, err error) bool {
	wait := max(w.interval, min(pollDelayFactor*took, maxPollDelay))
	if denied(err) {
		wait = deniedDelay
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(wait):
		return true
	}
}

// into returns a reader that stores the results of get in a field of the state.
func into[T any](w *Watcher, field *Reading[T], get func(context.Context) (T, error)) reader {
	return func(ctx context.Context) error {
		limited, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		value, err := get(limited)
		if ctx.Err() == nil {
			w.change(func(*State) { field.update(value, err) })
		}
		return err
	}
}

func (w *Watcher) readers(cell *client.Cell) []reader {
	s, load := &w.state, &sampler{cell: cell, history: w.State().Load.Value.History}
	list := []reader{
		into(w, &s.Tenants, cell.Tenants),
		into(w, &s.Audit, func(ctx context.Context) ([]client.AuditEntry, error) {
			list, err := cell.Audit(ctx, client.AuditQuery{})
			slices.Reverse(list)
			return slices.DeleteFunc(list, isCheckpointCall), err
		}),
		into(w, &s.Volumes, func(ctx context.Context) ([]client.VolumeInfo, error) {
			list, err := cell.Volumes(ctx, "", false)
			return slices.DeleteFunc(list, isCheckpointVolume), err
		}),
		into(w, &s.FileSystems, func(ctx context.Context) ([]client.FileSystemInfo, error) { return cell.FileSystems(ctx, "") }),
		into(w, &s.Jobs, func(ctx context.Context) (Jobs, error) {
			list, capacity, err := cell.Reservations(ctx, "")
			return Jobs{list, capacity.Total}, err
		}),
		into(w, &s.Events, func(ctx context.Context) ([]client.Event, error) {
			list, err := cell.Events(ctx, 0, MaxEvents)
			slices.Reverse(list)
			return slices.DeleteFunc(list, isCheckpointEvent), err
		}),
	}
	if cell.Tenant() != "" {
		return append(list, into(w, &s.Load, load.nextOfTenant))
	}
	return append(list,
		into(w, &s.Servers, cell.Servers),
		into(w, &s.Load, load.next),
		into(w, &s.Rebuild, cell.Rebuild),
		into(w, &s.Rebalance, func(ctx context.Context) (client.RebalanceInfo, error) { return cell.Rebalance(ctx, 0) }),
		into(w, &s.Policies, cell.Policies),
		into(w, &s.Standbys, func(ctx context.Context) (activity.Standbys, error) { return activity.ReadStandbys(ctx, cell) }),
		into(w, &s.Scrub, func(ctx context.Context) ([]client.ScrubInfo, error) {
			list, err := cell.Scrub(ctx, false, false)
			if load := w.State().Load; err != nil && load.Denied() {
				err = load.Err // both calls need the same role, but Scrub reports a refusal as no answer
			}
			return list, err
		}),
	)
}
