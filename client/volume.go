package client

import (
	"context"
	"io"
	"sync/atomic"

	"strake/client/internal/gc"
	"strake/client/internal/reader"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Volume is an open volume. Safe for concurrent use.
type Volume struct {
	cell     *Cell
	name     string
	id       layout.VolumeID
	class    layout.Class
	snapshot *pb.Snapshot // that the handle reads; nil for a volume

	stats  stats.Recorder
	m      *volmap.Map
	reader reader.Reader
	w      *writer.Writer // nil when read-only
	gc     *gc.Collector  // nil when read-only

	closed   atomic.Bool   // Close has begun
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
func (v *Volume) Size() int64 { return v.m.Size() }

// ReadAt is ReadAtContext without a deadline.
func (v *Volume) ReadAt(p []byte, off int64) (int, error) {
	return v.ReadAtContext(context.Background(), p, off)
}

// Stats returns the handle's counters.
func (v *Volume) Stats() VolumeStats { return v.stats.Load(uint64(v.m.MemoryBytes())) }

// Refresh brings a read-only handle up to what is durable now, and the size of
// any handle. A writer's handle is always up to date, a snapshot never changes.
func (v *Volume) Refresh(ctx context.Context) error {
	if v.closed.Load() {
		return errs.New(errs.Closed, "refresh "+v.name, "the volume is closed")
	}
	return v.m.Refresh(ctx)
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
	v.reader.Close()
	if v.snapshot != nil {
		v.cell.session.Unpin(ctx, v.snapshot.Id)
	}
	if v.w != nil {
		v.endError = errs.Wrap(v.closeWriter(ctx), "close %s", v.name)
	}
	v.m.Close()
	close(v.ended)
	return v.endError
}

func (v *Volume) closeWriter(ctx context.Context) error {
	defer v.cell.forget(v)
	defer v.cell.session.BeginWait("close "+v.name, "flushing its writes and sealing its segments")()
	v.gc.Stop(ctx)
	err := v.w.Close(ctx)
	v.stopWriter(errs.New(errs.Closed, "", "the volume was closed"))
	if err != nil {
		v.w.Lease().Abandon(ctx)
	}
	return err
}

// stopWriter ends the handle's goroutines. Writes and flushes in flight get err.
func (v *Volume) stopWriter(err error) {
	v.w.Abort(err)
	v.gc.Stop(context.Background())
	v.w.Wait()
}

// abandon drops everything at once, as a crash would.
func (v *Volume) abandon() {
	if v.closed.Swap(true) {
		<-v.ended
		return
	}
	v.endError = errs.New(errs.Closed, "write "+v.name, "the volume was abandoned")
	v.reader.Close()
	v.stopWriter(v.endError)
	v.m.Close()
	close(v.ended)
}
