package nvmet

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/internal/task"
	"strake/node/export"
)

// leaseWindow is how long a multipath gateway may serve I/O after it last confirmed its lease (N4 in doc.go).
// It is frozen: gateways of different releases rely on each other's value.
const leaseWindow = 4 * time.Second

// volume is what a gate needs of an export.Volume.
type volume interface {
	export.Disk
	Err() error
}

// gate is the Disk behind an NVMe namespace. While it is open, it forwards requests to the volume, and
// otherwise it fails them. It exists even if the gateway lacks the volume's lease, so that initiators can
// connect to a standby gateway.
type gate struct {
	name string
	size atomic.Int64
	// blank makes reads return zeros while the device is being set up and no initiator
	// can reach it. That keeps the gateway's kernel from finding partitions.
	blank atomic.Bool
	// timed limits I/O to leaseWindow after each confirmation of the lease.
	timed bool
	// fenced is called before a request fails because the volume is fenced, so that a multipath gateway can
	// drop its connections first. Initiators then retry on another path (N3 in doc.go).
	fenced func(error)

	mu             sync.Mutex
	volume         volume        // nil while the gate is shut
	confirmedAt    time.Time     // when the lease was last known to be held
	changed        chan struct{} // closed to wake the waiting requests; nil if none waits
	requestsCtx    context.Context
	cancelRequests context.CancelFunc // cancels requestsCtx, which fails the requests that began in it
}

var _ export.Disk = (*gate)(nil)

func newGate(name string, size int64, timed bool, fenced func(error)) *gate {
	g := &gate{name: name, timed: timed, fenced: fenced}
	g.size.Store(size)
	g.requestsCtx, g.cancelRequests = context.WithCancel(context.Background())
	return g
}

// open passes requests to v.
func (g *gate) open(v volume) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.volume = v
}

// shut fails the requests in flight and all later ones.
func (g *gate) shut() {
	g.open(nil)
	g.abort()
}

// abort fails the requests in flight.
func (g *gate) abort() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cancelRequests()
	g.requestsCtx, g.cancelRequests = context.WithCancel(context.Background())
}

// confirmLease records that the lease was held at some moment from start on.
func (g *gate) confirmLease(start time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if start.After(g.confirmedAt) {
		g.confirmedAt = start
	}
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// sinceConfirmed returns the time since the lease was last confirmed, or 0 if the gate needs no confirmation.
func (g *gate) sinceConfirmed() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.timed {
		return 0
	}
	return task.Real.LeaseNow().Sub(g.confirmedAt)
}

// admit returns the volume, if there is one, or a channel that is closed when the lease is next confirmed.
func (g *gate) admit() (v volume, requestsCtx context.Context, wait <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.volume == nil || !g.timed || task.Real.LeaseNow().Sub(g.confirmedAt) < leaseWindow {
		return g.volume, g.requestsCtx, nil
	}
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return nil, g.requestsCtx, g.changed
}

func (g *gate) do(ctx context.Context, request func(context.Context, volume) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	v, requestsCtx, wait := g.admit()
	defer context.AfterFunc(requestsCtx, cancel)()
	for wait != nil && requestsCtx.Err() == nil {
		select {
		case <-wait:
			v, _, wait = g.admit()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if v == nil || requestsCtx.Err() != nil {
		return client.NewError(client.ErrLeaseLost, "export "+g.name, "this gateway is not the active path")
	}
	err := request(ctx, v)
	if err != nil && v.Err() != nil {
		g.fenced(v.Err())
	}
	return err
}

func (g *gate) Name() string { return g.name }
func (g *gate) Size() int64  { return g.size.Load() }

// ReadOnly is false even for a snapshot, because the target opens every device for
// writing. The volume refuses the writes.
func (g *gate) ReadOnly() bool { return false }

func (g *gate) Read(ctx context.Context, p []byte, off int64) error {
	if g.blank.Load() {
		clear(p)
		return nil
	}
	return g.do(ctx, func(ctx context.Context, v volume) error { return v.Read(ctx, p, off) })
}

// Write also confirms the lease if it succeeds, because a successor fences the chunk servers before it
// waits out leaseWindow. So a gateway that receives writes keeps working during a metadata outage.
func (g *gate) Write(ctx context.Context, p []byte, off int64, fua bool) error {
	start := task.Real.LeaseNow()
	err := g.do(ctx, func(ctx context.Context, v volume) error { return v.Write(ctx, p, off, fua) })
	if err == nil && len(p) > 0 {
		g.confirmLease(start)
	}
	return err
}

func (g *gate) Flush(ctx context.Context) error {
	return g.do(ctx, func(ctx context.Context, v volume) error { return v.Flush(ctx) })
}

func (g *gate) Discard(ctx context.Context, off, n int64) error {
	return g.do(ctx, func(ctx context.Context, v volume) error { return v.Discard(ctx, off, n) })
}

func (g *gate) Zero(ctx context.Context, off, n int64) error {
	return g.do(ctx, func(ctx context.Context, v volume) error { return v.Zero(ctx, off, n) })
}

// Extents reports the whole range as allocated, which is always allowed. No kernel driver asks.
func (g *gate) Extents(_ context.Context, off, n int64) iter.Seq2[client.Extent, error] {
	return func(yield func(client.Extent, error) bool) { yield(client.Extent{Offset: off, Length: n}, nil) }
}
