package writer

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/stripe"
)

const (
	// MaxPiece is the most bytes that one submitted write holds.
	MaxPiece = 16 << 20
	// maxClear is the most blocks that one submitted discard or write-zeroes holds.
	maxClear = 1 << 31
)

// WriteAt writes p at off, with any alignment, and waits until the write is acknowledged or,
// with durable, flushed. On error, the first n bytes are written.
func (w *Writer) WriteAt(ctx context.Context, p []byte, off int64, durable bool) (n int, err error) {
	type piece struct {
		done *Completion
		size int
	}
	var one [1]piece // most writes are a single piece
	pieces := one[:0]
	for at := 0; at < len(p); {
		size := min(len(p)-at, MaxPiece-int((off+int64(at))%layout.BlockSize))
		done := w.cfg.Shared.completion()
		w.begin(ctx, p[at:at+size], off+int64(at), durable, done)
		pieces = append(pieces, piece{done, size})
		at += size
	}
	for i, piece := range pieces {
		wait := ctx
		if piece.done.finished.Load() {
			wait = context.Background() // the write's own error is more informative than that of ctx
		}
		if err := w.Await(wait, piece.done); err != nil {
			for _, rest := range pieces[i+1:] {
				w.stopWaiting(rest.done)
			}
			return n, err
		}
		n += piece.size
	}
	return n, nil
}

// WriteAsync copies p, at most MaxPiece bytes, and submits it. The meter counts the write when
// it ends, with its time from began.
func (w *Writer) WriteAsync(p []byte, off int64, began time.Time) *Completion {
	done := &Completion{done: make(chan struct{}), unwaited: true, tally: w.cfg.Stats.Tally(w.cfg.Class()), began: began, bytes: len(p)}
	w.begin(w.ctx, p, off, false, done)
	return done
}

// begin submits a write, or finishes done with the reason why it could not.
func (w *Writer) begin(ctx context.Context, p []byte, off int64, durable bool, done *Completion) {
	if err := w.copyAndSubmit(ctx, p, off, durable, done); err != nil {
		done.finish(errs.Wrap(err, "write %s: %d bytes at %d", w.name, len(p), off))
	}
}

// copyAndSubmit copies p into whole blocks, whose edges it reads if p is not aligned.
func (w *Writer) copyAndSubmit(ctx context.Context, p []byte, off int64, durable bool, done *Completion) error {
	if err := w.waitForLimit(ctx, len(p)); err != nil {
		return err
	}
	head := int(off % layout.BlockSize)
	r := layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(int64(head + len(p)))}
	aligned := head == 0 && len(p)%layout.BlockSize == 0
	lock, err := w.locks.lock(ctx, w.rt, r, !aligned)
	if err != nil {
		return err
	}
	defer w.locks.unlock(lock)
	buf := w.cfg.Buffers.Get(int(r.Count.Bytes()))
	data := buf.Bytes[:r.Count.Bytes()]
	if !aligned {
		err = w.readEdges(ctx, data, r, head, len(p))
	}
	if err == nil {
		w.cfg.Shared.copy(w.cfg.Class(), data[head:], p)
		w.cfg.Stats.CopiedBytes.Add(uint64(len(p)))
		w.cfg.Stats.Writes.Add(1)
		w.cfg.Stats.WrittenBytes.Add(uint64(len(p)))
		err = w.submit(ctx, stripe.Range{Start: r.Start, Count: uint32(r.Count), Kind: stripe.Write}, buf, durable, done)
	}
	if err != nil {
		buf.Release()
	}
	return err
}

func (w *Writer) waitForLimit(ctx context.Context, bytes int) error {
	if !w.cfg.Limit.Limited() {
		return nil
	}
	defer w.cfg.Stats.Tally(w.cfg.Class()).PacedSince(w.cfg.Stats.Begin())
	return w.cfg.Limit.Wait(ctx, qos.Rate{Bytes: int64(bytes), Ops: 1})
}

// readEdges reads the first and the last block of an unaligned write of n bytes.
func (w *Writer) readEdges(ctx context.Context, data []byte, r layout.Range, head, n int) error {
	last := len(data) - layout.BlockSize
	if head != 0 || n < layout.BlockSize {
		if err := w.cfg.ReadBlocks(ctx, data[:layout.BlockSize], r.Start); err != nil {
			return errs.Wrap(err, "read the first block of an unaligned write")
		}
	}
	if tail := (head + n) % layout.BlockSize; tail != 0 && last > 0 {
		if err := w.cfg.ReadBlocks(ctx, data[last:], r.End()-1); err != nil {
			return errs.Wrap(err, "read the last block of an unaligned write")
		}
	}
	return nil
}

// Clear discards or zeroes the whole blocks within n bytes at off, in as few stripes as possible.
func (w *Writer) Clear(ctx context.Context, off, n int64, kind stripe.RangeKind) error {
	first, end := (off+layout.BlockSize-1)/layout.BlockSize, (off+n)/layout.BlockSize
	for ; first < end; first += maxClear {
		r := layout.Range{Start: layout.BlockNumber(first), Count: layout.BlockCount(min(end-first, maxClear))}
		lock, err := w.locks.lock(ctx, w.rt, r, false)
		if err != nil {
			return err
		}
		done, err := w.Submit(ctx, stripe.Range{Start: r.Start, Count: uint32(r.Count), Kind: kind}, nil, false)
		w.locks.unlock(lock)
		if err == nil {
			err = w.Await(ctx, done)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
