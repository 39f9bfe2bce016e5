package writer

import (
	"context"

	"strake/client/internal/buffer"
	"strake/client/internal/volmap"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Submit gives a range of whole blocks its place in the log, and returns a Completion for one
// call of Await. A durable write completes when it is flushed, any other when it is
// acknowledged. On success Submit takes over the reference to buf, which is nil for a range
// without data. It blocks at the memory cap and under a write limit, and checks ctx only while it blocks.
func (w *Writer) Submit(ctx context.Context, r stripe.Range, buf *buffer.Buffer, durable bool) (*Completion, error) {
	c := w.cfg.Shared.completion()
	return c, w.submit(ctx, r, buf, durable, c)
}

func (w *Writer) submit(ctx context.Context, r stripe.Range, buf *buffer.Buffer, durable bool, c *Completion) error {
	if w.throttled.Load() && buf != nil {
		if err := w.waitForThrottle(ctx, layout.BlockCount(r.Count).Bytes()); err != nil {
			return err
		}
	}
	for {
		w.m.Lock()
		err := w.err
		if err == nil && !w.full {
			if err = w.admit(r, buf, durable, c); err == nil {
				w.unlockAndPerform()
				return nil
			}
			if errs.KindOf(err) == errs.Overloaded {
				w.full, err = true, nil
			}
		}
		w.m.Unlock()
		if err == nil {
			err = w.WaitForMemory(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// admit gives one write to the core and the map. The caller holds the lock.
func (w *Writer) admit(r stripe.Range, buf *buffer.Buffer, durable bool, c *Completion) error {
	w.lastID++
	id := write.WriteID(w.lastID)
	w.scratch[0] = r
	if buf != nil {
		w.borrowFor(layout.BlockCount(r.Count).Bytes())
	}
	if err := w.core.Submit(w.now(), write.Write{ID: id, Ranges: w.scratch[:], Durable: durable}); err != nil {
		return err
	}
	w.m.Add(volmap.Payload{ID: id, Range: r, Buf: buf, Waiter: c})
	w.discards = w.discards || buf == nil
	if c.unwaited {
		w.unwaited++
	}
	return nil
}

// WaitForMemory blocks while the writer is at its memory cap.
func (w *Writer) WaitForMemory(ctx context.Context) error {
	w.m.Lock()
	if !w.full || w.err != nil {
		w.m.Unlock()
		return nil
	}
	writable, limit := w.writable.next(), w.cfg.MemoryCap+w.borrowed
	w.m.Unlock()
	defer w.cfg.Stats.Tally(w.cfg.Class()).PacedSince(w.cfg.Stats.Begin())
	if err := w.rt.Wait(ctx, writable); err != nil {
		return errs.Wrap(err, "wait for memory: %s are not flushed yet", layout.SizeText(uint64(limit)))
	}
	return nil
}

// Await waits for a write from Submit. If ctx ends first, the write continues.
func (w *Writer) Await(ctx context.Context, c *Completion) error {
	finished, err := w.cfg.Shared.await(ctx, w.rt, c)
	if !finished {
		w.stopWaiting(c)
	}
	return err
}

// Failure returns the error of a write from Submit if it has failed. Its Await must not have
// returned yet, and still gets the error.
func (w *Writer) Failure(c *Completion) error {
	w.m.Lock()
	defer w.m.Unlock()
	if !c.finished.Load() {
		return nil
	}
	return c.err
}

// stopWaiting notes that no caller waits for a write any more. If it is still in flight, a
// flush covers it from now on, like a write from WriteAsync.
func (w *Writer) stopWaiting(c *Completion) {
	w.m.Lock()
	defer w.m.Unlock()
	if !c.finished.Load() {
		c.unwaited = true
		w.unwaited++
	}
}

// Flush makes every acknowledged write durable. While writes are in flight that no caller
// waits for, it behaves like FlushAll. If ctx ends first, the flush continues.
func (w *Writer) Flush(ctx context.Context) error { return w.flush(ctx, false) }

// FlushAll makes every submitted write durable.
func (w *Writer) FlushAll(ctx context.Context) error { return w.flush(ctx, true) }

func (w *Writer) flush(ctx context.Context, all bool) error {
	c := w.cfg.Shared.completion()
	w.m.Lock()
	if err := w.err; err != nil {
		w.m.Unlock()
		return err
	}
	w.lastID++
	id := write.FlushID(w.lastID)
	w.flushes[id] = c
	if all || w.unwaited > 0 {
		w.core.Flush(w.now(), id)
	} else {
		w.core.FlushAcked(w.now(), id)
	}
	w.unlockAndPerform()
	_, err := w.cfg.Shared.await(ctx, w.rt, c)
	return err
}
