package export

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/internal/call"
	"strake/internal/task"
)

// Options say how a volume is exported.
type Options struct {
	// ReadOnly opens the volume without its lease. Snapshots and tags always are read-only.
	ReadOnly bool
	// Force takes the volume from a live writer.
	Force bool
	// WriteThrough acknowledges a change only when it is durable.
	WriteThrough bool
	// Class is the QoS class; "" is the volume's own.
	Class string
	// IOTimeout bounds each request, apart from its wait for the volume's rate limit. With 0,
	// requests wait until the servers are back.
	IOTimeout time.Duration
	// WaitForSpace repeats a change that fails with ErrNoSpace, until IOTimeout if that is set.
	WaitForSpace bool
	// Reconnect continues after the session has expired, as it does in a long network
	// outage, provided that no other writer has opened the volume and every acknowledged write is still
	// there. Without it an expired session fences the export.
	Reconnect bool
	// Resume continues the export that had reached this position, under the same conditions as Reconnect.
	Resume *client.Position
	// Acknowledged receives the position before each change is acknowledged. Calls may
	// be concurrent and out of order. It must not block.
	Acknowledged func(client.Position)
	// Logger receives failed requests, at most one every 10 s, and reconnections. It may be nil.
	Logger *slog.Logger
}

// Volume is an open volume or snapshot that behaves as a disk. Safe for concurrent use.
type Volume struct {
	cell   *client.Cell
	name   string
	opts   Options
	handle atomic.Pointer[client.Volume]
	logged atomic.Int64 // when a failed request was last logged, in Unix nanoseconds
	full   spaceWait
	stalls *call.StallMeter // nil without a job; writes without FUA are usually write-back, and do not count

	confirmation leaseConfirmation
	warningState warningState
	checked      atomic.Pointer[snapshotCheck] // the last result of checkSnapshot

	reopening chan struct{} // holds a token while a request reopens the volume
	fenced    chan struct{} // closed when the export has failed permanently
	fenceErr  error         // set before fenced is closed
}

var _ Disk = (*Volume)(nil)

// Open opens a volume, snapshot or tag for export. Its errors are those of client.Cell.Open.
func Open(ctx context.Context, cell *client.Cell, name string, o Options) (*Volume, error) {
	o.ReadOnly = o.ReadOnly || strings.Contains(name, "@")
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	start := task.Real.LeaseNow()
	h, err := cell.Open(ctx, name, client.OpenOptions{
		Write: !o.ReadOnly, Force: o.Force && !o.ReadOnly, Class: o.Class,
		Resumable: o.Reconnect || o.Acknowledged != nil, Resume: o.Resume,
	})
	if err != nil {
		return nil, err
	}
	v := &Volume{cell: cell, name: name, opts: o, reopening: make(chan struct{}, 1), fenced: make(chan struct{})}
	v.full.retrySlot = make(chan struct{}, 1)
	v.confirmation.origin, v.confirmation.renewing = start, make(chan struct{}, 1)
	v.confirmation.background, v.confirmation.stop = context.WithCancel(context.WithoutCancel(ctx))
	if cell.Job() != "" {
		v.stalls = call.NewStallMeter(cell.ReportStall)
	}
	v.use(h)
	return v, nil
}

func (v *Volume) use(h *client.Volume) {
	v.report(h)
	v.handle.Store(h)
}

func (v *Volume) report(h *client.Volume) {
	if v.opts.Acknowledged != nil {
		v.opts.Acknowledged(h.Position())
	}
}

// Name implements Disk.
func (v *Volume) Name() string { return v.name }

// Size implements Disk. It changes only with Refresh.
func (v *Volume) Size() int64 { return v.handle.Load().Size() }

// ReadOnly implements Disk.
func (v *Volume) ReadOnly() bool { return v.opts.ReadOnly }

// Read implements Disk.
func (v *Volume) Read(ctx context.Context, p []byte, off int64) (err error) {
	if size := v.Size(); off < 0 || off > size || int64(len(p)) > size-off {
		return client.NewError(client.ErrOutOfRange, "read "+v.name, "%d bytes at %d are outside the volume's %d bytes", len(p), off, size)
	}
	if len(p) == 0 {
		return v.Err()
	}
	defer v.stalls.Begin().End()
	ctx = call.Begin(ctx, time.Now())
	defer func() { call.End(ctx, len(p), err) }()
	return v.do(ctx, func(ctx context.Context, h *client.Volume) error {
		if err := v.admitRead(ctx, h); err != nil {
			return err
		}
		_, err := h.ReadAtContext(ctx, p, off)
		return err
	})
}

// Write implements Disk.
func (v *Volume) Write(ctx context.Context, p []byte, off int64, fua bool) (err error) {
	ctx = call.Begin(ctx, time.Now())
	defer func() { call.End(ctx, len(p), err) }()
	if fua {
		defer v.stalls.Begin().End()
	}
	return v.change(ctx, true, func(ctx context.Context, h *client.Volume) (err error) {
		start := task.Real.LeaseNow()
		if fua || v.opts.WriteThrough {
			_, err = h.WriteDurable(ctx, p, off)
		} else {
			_, err = h.WriteAtContext(ctx, p, off)
		}
		if err == nil && len(p) > 0 {
			v.confirmation.record(start)
		}
		v.report(h)
		return err
	})
}

// Flush implements Disk.
func (v *Volume) Flush(ctx context.Context) (err error) {
	if v.opts.ReadOnly {
		return nil
	}
	defer v.stalls.Begin().End()
	ctx = call.Begin(ctx, time.Now())
	defer func() { call.End(ctx, 0, err) }()
	return v.change(ctx, false, func(ctx context.Context, h *client.Volume) error { return h.Flush(ctx) })
}

// Discard implements Disk.
func (v *Volume) Discard(ctx context.Context, off, n int64) error {
	return v.clear(ctx, (*client.Volume).Discard, off, n)
}

// Zero implements Disk.
func (v *Volume) Zero(ctx context.Context, off, n int64) error {
	return v.clear(ctx, (*client.Volume).WriteZeroes, off, n)
}

func (v *Volume) clear(ctx context.Context, how func(*client.Volume, context.Context, int64, int64) error, off, n int64) error {
	return v.change(ctx, false, func(ctx context.Context, h *client.Volume) error {
		err := how(h, ctx, off, n)
		if err == nil && v.opts.WriteThrough {
			err = h.Flush(ctx)
		}
		v.report(h)
		return err
	})
}

// Extents implements Disk.
func (v *Volume) Extents(ctx context.Context, off, n int64) iter.Seq2[client.Extent, error] {
	return func(yield func(client.Extent, error) bool) {
		at, end := off, off+n // a retry continues after the last extent
		err := v.do(ctx, func(ctx context.Context, h *client.Volume) error {
			if err := v.admitRead(ctx, h); err != nil {
				return err
			}
			for e, err := range h.Extents(ctx, at, end-at) {
				if err != nil || !yield(e, nil) {
					return err
				}
				at = e.End()
			}
			return nil
		})
		if err != nil {
			yield(client.Extent{}, err)
		}
	}
}

// Close flushes the volume and releases its lease. If the export was fenced, it
// returns the reason.
func (v *Volume) Close(ctx context.Context) error {
	defer v.stalls.Flush()
	defer v.confirmation.stop()
	var err error
	if v.opts.Reconnect {
		err = v.Flush(ctx) // reopens the volume if the session expired while it was idle
	}
	return cmp.Or(v.Err(), err, v.handle.Load().CloseContext(ctx))
}
