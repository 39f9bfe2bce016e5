package client

import (
	"context"
	"io"
	"sync"
	"sync/atomic"

	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Volume is an open volume. Safe for concurrent use.
type Volume struct {
	cell     *Cell
	name     string
	id       layout.VolumeID
	size     atomic.Int64
	geometry layout.Geometry
	class    layout.Class
	tenant   layout.TenantID
	locks    rangeLock
	stats    volumeStats
	tallies  sync.Map // of the meter, by class, see tally
	ahead    readAhead

	mu      sync.Mutex
	tree    *extent.Map // guarded by mu
	overlay overlay     // guarded by mu
	mapHeld int64       // guarded by mu: bytes of tree that the cell's account has
	mapGone bool        // guarded by mu: the account forgot it for ever

	frozen   *frozen       // the snapshot that the handle reads, nil for a volume
	salvaged bool          // it is read by a Salvage
	w        *writer       // nil when read-only
	closed   atomic.Bool   // Close began
	ended    chan struct{} // closed when Close is done
	endError error         // set before ended is closed
}

var (
	_ io.ReaderAt = (*Volume)(nil)
	_ io.WriterAt = (*Volume)(nil)
	_ io.Closer   = (*Volume)(nil)
)

// Name is the volume's name, [tenant/]volume.
func (v *Volume) Name() string { return v.name }

// Size is the volume's size in bytes when it was opened, or at the last Refresh.
func (v *Volume) Size() int64 { return v.size.Load() }

// ReadAt is ReadAtContext without a deadline.
func (v *Volume) ReadAt(p []byte, off int64) (int, error) {
	return v.ReadAtContext(context.Background(), p, off)
}

// WriteAt is WriteAtContext without a deadline.
func (v *Volume) WriteAt(p []byte, off int64) (int, error) {
	return v.WriteAtContext(context.Background(), p, off)
}

// Flush makes every acknowledged write durable: it survives the loss of up to m shards
// of each segment. If ctx ends first, the flush continues in the background.
func (v *Volume) Flush(ctx context.Context) error {
	op := "flush " + v.name
	if err := v.writable(op, 0, 0); err != nil {
		return err
	}
	v.stats.flushes.Add(1)
	began := v.begin()
	_, err := v.w.flush(oneWait(), false).await(ctx)
	err = errs.Wrap(err, "%s", op)
	v.note(v.class, TraceFlush, 0, 0, began, err)
	return err
}

// writable checks that the handle takes writes and that the range lies within
// the volume.
func (v *Volume) writable(op string, off, n int64) error {
	size := v.size.Load()
	switch {
	case v.w == nil:
		return errs.New(errs.ReadOnly, op, "the volume is open for reading only").WithHint("open it with Write")
	case v.closed.Load():
		return errs.New(errs.Closed, op, "the volume is closed")
	case off < 0 || n < 0 || off > size || n > size-off:
		return errs.New(errs.OutOfRange, op, "%d bytes at %d are outside the volume's %d bytes", n, off, size)
	}
	return nil
}

// lose ends the writer: the lease is gone.
func (v *Volume) lose(err error) { v.w.leaseLost(err) }

// startWriter makes the handle a writer's.
func (v *Volume) startWriter(l lease, last layout.Seq, r *pb.OpenVolumeReply) {
	v.w = newWriter(v, l, last)
	v.w.mapper = newMapper(v, v.w, r)
	v.w.clean = newCleaner(v, v.w)
	if !v.cell.cfg.janitor && v.cell.cfg.Tuning.CleanEvery > 0 {
		v.w.clean.start()
	}
}

// stop ends the handle's goroutines. Whoever still waits for a write or a flush
// gets err.
func (v *Volume) stop(err error) {
	v.w.leaseLost(err)
	v.w.die()
	v.w.clean.stop()
	v.w.stop()
	v.w.mapper.stop()
}

// Close flushes, writes a map checkpoint if needed, seals the open segments and releases
// the lease. The handle is unusable afterwards, even on error. It waits indefinitely for
// the metadata service; use CloseContext to set a deadline.
func (v *Volume) Close() error { return v.CloseContext(context.Background()) }

// CloseContext is like Close. If ctx ends first, it releases the lease without sealing,
// and the cell recovers the volume. A second call waits for the first and returns the
// same result.
func (v *Volume) CloseContext(ctx context.Context) error {
	if v.closed.Swap(true) {
		select {
		case <-v.ended:
			return v.endError
		case <-ctx.Done():
			return errs.Wrap(ctx.Err(), "wait until %s is closed", v.name)
		}
	}
	v.ahead.close()
	if v.frozen != nil {
		v.cell.session.Unpin(ctx, v.frozen.id)
	}
	if v.w != nil {
		v.endError = errs.Wrap(v.closeWriter(ctx), "close %s", v.name)
	}
	v.cell.maps.forget(v)
	close(v.ended)
	return v.endError
}

func (v *Volume) closeWriter(ctx context.Context) error {
	defer v.cell.forget(v)
	defer v.cell.session.BeginWait("close "+v.name, "flushing its writes and sealing its segments")()
	v.w.clean.rest(ctx)
	err := v.w.mapper.close(ctx)
	if releaseErr := v.w.release(ctx); err == nil {
		err = releaseErr
	}
	v.stop(errs.New(errs.Closed, "", "the volume was closed"))
	if err != nil {
		v.w.lease.Abandon(ctx)
	}
	return err
}

// abandon lets go of everything at once, as a crash would.
func (v *Volume) abandon() {
	if v.closed.Swap(true) {
		<-v.ended
		return
	}
	v.endError = errs.New(errs.Closed, "write "+v.name, "the volume was abandoned")
	v.ahead.close()
	v.stop(v.endError)
	v.cell.maps.forget(v)
	close(v.ended)
}
