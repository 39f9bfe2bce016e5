package client

import (
	"context"

	"strake/client/internal/writer"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// WriteAt is WriteAtContext without a deadline.
func (v *Volume) WriteAt(p []byte, off int64) (int, error) {
	return v.WriteAtContext(context.Background(), p, off)
}

// WriteAtContext writes p at off, with any alignment. It returns once every
// participating chunk server has acknowledged the write, which later reads then see;
// Flush makes it durable. It blocks at Config.MemoryCap. On error, the first n bytes are
// written and any part of the rest may be, possibly after the call returns if ctx ended.
//
// Errors: ErrOutOfRange, ErrNoSpace, ErrReadOnly, ErrStaleEpoch, ErrLeaseLost,
// ErrDeadline, ErrClosed.
func (v *Volume) WriteAtContext(ctx context.Context, p []byte, off int64) (int, error) {
	return v.writeAt(ctx, p, off, false)
}

// WriteDurable is like WriteAtContext, but returns only when the write is durable, like a
// disk write with FUA. It takes one round trip less than a write and a Flush.
func (v *Volume) WriteDurable(ctx context.Context, p []byte, off int64) (int, error) {
	return v.writeAt(ctx, p, off, true)
}

func (v *Volume) writeAt(ctx context.Context, p []byte, off int64, durable bool) (n int, err error) {
	timer := v.h.TimeCall(ctx, v.h.Class())
	began := v.h.Stats.Begin()
	if err = v.writable("write "+v.h.Name, off, int64(len(p))); err == nil {
		n, err = v.h.Writer.WriteAt(ctx, p, off, durable)
	}
	v.h.Stats.End(v.h.Class(), TraceWrite, off, n, began, err)
	timer.Stop(len(p), err)
	return n, err
}

// WriteAsync begins a write of at most 16 MiB and returns at once, unless the
// memory cap or the volume's rate limit is reached, or edge blocks must be read first. p is
// copied before it returns.
func (v *Volume) WriteAsync(p []byte, off int64) *Completion {
	op, began := "write "+v.h.Name, v.h.Stats.Begin()
	err := v.writable(op, off, int64(len(p)))
	if err == nil && len(p) > writer.MaxPiece {
		err = errs.New(errs.TooLarge, op, "%d bytes in one asynchronous write", len(p)).
			WithHint("at most %d; WriteAt takes any length", writer.MaxPiece)
	}
	if err != nil || len(p) == 0 {
		v.h.Stats.Tally(v.h.Class()).End(TraceWrite, len(p), began, err)
		return (*Completion)(writer.Finished(err))
	}
	done := v.h.Writer.WriteAsync(p, off, began)
	if n := len(p); v.cell.cfg.Trace != nil { // tracing does I/O, and a write ends under the volume's lock
		go func() {
			<-done.Done()
			v.h.Stats.EndTrace(v.h.Class(), TraceWrite, off, n, began, done.Err())
		}()
	}
	return (*Completion)(done)
}

// Completion is the result of an asynchronous write.
type Completion completion

// Done is closed when the write is acknowledged or has failed.
func (c *Completion) Done() <-chan struct{} { return (*writer.Completion)(c).Done() }

// Err is the write's error; valid once Done is closed.
func (c *Completion) Err() error { return (*writer.Completion)(c).Err() }

// Wait waits until the write completes or ctx is done. Canceling ctx does not cancel the
// write.
func (c *Completion) Wait(ctx context.Context) error { return (*writer.Completion)(c).Wait(ctx) }

// Discard deallocates the whole blocks within a range. They read as zeros, and their
// space is reclaimed.
func (v *Volume) Discard(ctx context.Context, off, n int64) error {
	return v.clear(ctx, "discard in "+v.h.Name, off, n, stripe.Discard)
}

// WriteZeroes makes a range, of any offset and length, read as zeros.
func (v *Volume) WriteZeroes(ctx context.Context, off, n int64) error {
	op := "write zeroes to " + v.h.Name
	if err := v.writable(op, off, n); err != nil {
		return err
	}
	begin := (off + layout.BlockSize - 1) / layout.BlockSize * layout.BlockSize
	end := (off + n) / layout.BlockSize * layout.BlockSize
	if begin >= end {
		_, err := v.WriteAtContext(ctx, make([]byte, n), off)
		return err
	}
	if _, err := v.WriteAtContext(ctx, make([]byte, begin-off), off); err != nil {
		return err
	}
	if _, err := v.WriteAtContext(ctx, make([]byte, off+n-end), end); err != nil {
		return err
	}
	return v.clear(ctx, op, begin, end-begin, stripe.Zero)
}

// clear discards or zeroes the whole blocks within a range.
func (v *Volume) clear(ctx context.Context, op string, off, n int64, kind stripe.RangeKind) error {
	began := v.h.Stats.Begin()
	err := v.writable(op, off, n)
	if err == nil {
		err = errs.Wrap(v.h.Writer.Clear(ctx, off, n, kind), "%s: %d bytes at %d", op, n, off)
	}
	v.h.Stats.End(v.h.Class(), TraceClear, off, int(n), began, err)
	return err
}

// Flush makes every acknowledged write durable: it survives the loss of up to m shards
// of each segment. If ctx ends first, the flush continues in the background.
func (v *Volume) Flush(ctx context.Context) error {
	op := "flush " + v.h.Name
	if err := v.writable(op, 0, 0); err != nil {
		return err
	}
	v.h.Stats.Flushes.Add(1)
	timer := v.h.TimeCall(ctx, v.h.Class())
	began := v.h.Stats.Begin()
	err := errs.Wrap(v.h.Writer.Flush(ctx), "%s", op)
	v.h.Stats.End(v.h.Class(), TraceFlush, 0, 0, began, err)
	timer.Stop(0, err)
	return err
}

// CleanReport is the result of [Volume.Clean].
type CleanReport struct {
	Moved    int64 `json:"moved_bytes"`     // live data, parity not counted
	Segments int   `json:"segments"`        // segments that were emptied
	Garbage  int64 `json:"garbage_bytes"`   // remaining, parity included
	Needed   int64 `json:"needed_bytes"`    // space that the live data needs
	Blocked  int64 `json:"blocked_bytes"`   // bytes in segments that snapshots need
	Inherits int64 `json:"inherited_bytes"` // live data in segments of ancestors
	// Unreadable counts the segments that could not be emptied because a live block was unreadable. They are retried
	// after a minute, and then at longer intervals.
	Unreadable int `json:"unreadable_segments"`
}

// Clean reclaims the space of overwritten and discarded data, until garbage is
// negligible or below 5% of the space needed. It first rewrites, in logical order, the
// ranges that random writes have scattered. A writer also does this periodically. Data
// that snapshots need, or that is unreadable, stays. Errors: ErrReadOnly, ErrNoSpace,
// and those of WriteAtContext.
func (v *Volume) Clean(ctx context.Context) (CleanReport, error) {
	if err := v.writable("clean "+v.h.Name, 0, 0); err != nil {
		return CleanReport{}, err
	}
	r, err := v.h.GC.Collect(ctx)
	return CleanReport(r), errs.Wrap(err, "clean %s", v.h.Name)
}

// writable checks that the handle takes writes and that the range lies within the volume.
func (v *Volume) writable(op string, off, n int64) error {
	switch {
	case v.h.Writer == nil:
		return errs.New(errs.ReadOnly, op, "the volume is open for reading only").WithHint("open it with Write")
	case v.h.Closed():
		return errs.New(errs.Closed, op, "the volume is closed")
	}
	return v.checkRange(op, off, n)
}

func (v *Volume) checkRange(op string, off, n int64) error {
	if size := v.Size(); off < 0 || n < 0 || off > size || n > size-off {
		return errs.New(errs.OutOfRange, op, "%d bytes at %d are outside the volume's %d bytes", n, off, size)
	}
	return nil
}
