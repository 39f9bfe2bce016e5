package client

import (
	"context"
	"io"

	"strake/client/internal/volume"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Volume is an open volume. Safe for concurrent use.
type Volume struct {
	cell *Cell
	h    *volume.Handle
}

var (
	_ io.ReaderAt = (*Volume)(nil)
	_ io.WriterAt = (*Volume)(nil)
	_ io.Closer   = (*Volume)(nil)
)

// Name is the volume's name, [tenant/]volume.
func (v *Volume) Name() string { return v.h.Name }

// Size is the volume's size in bytes when it was opened, or at the last Refresh.
func (v *Volume) Size() int64 { return v.h.Map.Size() }

// ReadAt is ReadAtContext without a deadline.
func (v *Volume) ReadAt(p []byte, off int64) (int, error) {
	return v.ReadAtContext(context.Background(), p, off)
}

// Stats returns the handle's counters.
func (v *Volume) Stats() VolumeStats { return v.h.Stats.Load(uint64(v.h.Map.MemoryBytes())) }

// Refresh updates a read-only handle to show what is durable now, and updates the size of any handle. A writer's data
// is always up to date, and a snapshot never changes.
func (v *Volume) Refresh(ctx context.Context) error {
	if v.h.Closed() {
		return errs.New(errs.Closed, "refresh "+v.h.Name, "the volume is closed")
	}
	return v.cell.session.RideOut(ctx, "refresh", v.h.Name, func() error { return v.h.Map.Refresh(ctx) })
}

// CatchUp makes a read-only handle show at least the writes up to a writer's Position, which that
// writer must have flushed since. Its cost is in proportion to the writes that the handle has not seen, and
// it does nothing if there are none. Errors: ErrInvalidArgument for another volume's position, ErrCorrupt if
// the volume does not reach it, and those of Refresh.
func (v *Volume) CatchUp(ctx context.Context, to Position) error {
	if to.Volume != uint64(v.h.ID) {
		return errs.New(errs.InvalidArgument, "catch up with "+v.h.Name, "the position is one of volume %d, not of volume %d", to.Volume, v.h.ID)
	}
	return v.cell.session.RideOut(ctx, "catch up with", v.h.Name, func() error { return v.h.Map.CatchUp(ctx, layout.Epoch(to.Epoch), layout.Seq(to.Seq)) })
}

// Close flushes, writes a map checkpoint if needed, seals the open segments and releases
// the lease. The handle is unusable afterwards, even on error. It waits indefinitely for
// the metadata service; use CloseContext to set a deadline.
func (v *Volume) Close() error { return v.CloseContext(context.Background()) }

// CloseContext is like Close. If ctx ends first, it releases the lease without sealing,
// and the cell recovers the volume. A second call waits for the first and returns the
// same result.
func (v *Volume) CloseContext(ctx context.Context) error { return v.h.Close(ctx) }
