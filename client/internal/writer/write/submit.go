package write

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// part is the uncut remainder of one range of a pending write. For a map writer it is one page.
type part struct {
	r       stripe.Range
	write   WriteID
	ord     uint64
	at      time.Duration     // when it was submitted
	first   layout.BlockCount // offset in the write's payload, for Write ranges
	last    bool              // the write's last range
	durable bool              // Write.Durable
	eager   bool              // its appends carry the Durable flag
	large   bool              // the write counts towards the width
}

// waiter is a write with nothing left to cut. It waits for its last stripe, seq.
type waiter struct {
	write   WriteID
	seq     layout.Seq
	durable bool
	err     error // the write's result if its remainder was refused
}

// flush is an incomplete flush. Its target seq is known once all earlier writes are cut.
type flush struct {
	id     FlushID
	ord    uint64
	target layout.Seq
}

// Submit queues a write. An error means that the write was not accepted: Overloaded at the memory cap (wait
// for Resume), TooLarge above MaxWrite, InvalidArgument, Closed after Release, or the error that stopped the
// writer.
func (c *Core) Submit(now time.Duration, w Write) error {
	blocks, err := c.admit(w)
	if err != nil {
		return err
	}
	c.ordSubmit++
	c.flushHistory.wrote()
	c.groupCommit.submitted()
	eager := w.Durable || blocks.Bytes() <= EagerMost && c.flushHistory.flushesEach()
	large := c.noteWrite(now, blocks.Bytes())
	c.held += blocks.Bytes()
	c.pendBlocks += blocks
	var first layout.BlockCount
	for i, r := range w.Ranges {
		c.pending.Push(part{r: r, write: w.ID, ord: c.ordSubmit, at: now, first: first,
			last: i == len(w.Ranges)-1, durable: w.Durable, eager: eager, large: large})
		if r.Kind == stripe.Write {
			first += layout.BlockCount(r.Count)
		}
	}
	c.step(now)
	return nil
}

// admit checks a write and counts its payload.
func (c *Core) admit(w Write) (blocks layout.BlockCount, err error) {
	switch {
	case c.err != nil:
		return 0, c.err
	case c.releasing:
		return 0, errs.New(errs.Closed, "write", "the volume is being released")
	case c.Full():
		return 0, errs.New(errs.Overloaded, "write", "%s are unflushed, and the limit is %s", layout.SizeText(uint64(c.held)), layout.SizeText(uint64(c.cfg.MemoryCap)))
	case len(w.Ranges) == 0 || len(w.Ranges) > stripe.MaxRanges:
		return 0, errs.New(errs.InvalidArgument, "write", "%d ranges", len(w.Ranges))
	}
	for _, r := range w.Ranges {
		if r.Count == 0 || r.Kind < stripe.Write || r.Kind > stripe.Zero || uint64(r.Start)+uint64(r.Count) > layout.MaxVolumeBytes/layout.BlockSize {
			return 0, errs.New(errs.InvalidArgument, "write", "range of %d blocks at block %d, kind %d", r.Count, r.Start, r.Kind)
		}
		if r.Kind == stripe.Write {
			blocks += layout.BlockCount(r.Count)
		}
	}
	if blocks.Bytes() > c.cfg.MaxWrite() {
		return 0, errs.New(errs.TooLarge, "write", "%d bytes exceed the limit of %d per write", blocks.Bytes(), c.cfg.MaxWrite())
	}
	return blocks, nil
}

// Flush asks that all writes submitted so far become flushed.
func (c *Core) Flush(now time.Duration, id FlushID) {
	if c.err != nil {
		c.do(Action{Kind: FlushDone, Flush: id, Err: c.err})
		return
	}
	c.flushHistory.flushed()
	c.flushes.Push(flush{id: id, ord: c.ordSubmit})
	c.unresolved++
	c.resolve()
	c.step(now)
}

// FlushAcked requests a flush of all writes acknowledged so far. It neither cuts pending writes nor waits for
// unacknowledged stripes, so concurrent callers that flush do not shorten each other's stripes.
func (c *Core) FlushAcked(now time.Duration, id FlushID) {
	c.flushHistory.flushed()
	if c.err != nil || c.acked <= c.flushed {
		c.do(Action{Kind: FlushDone, Flush: id, Err: c.err})
		return
	}
	c.ackFlushes.Push(flush{id: id, target: c.acked})
	c.step(now)
}

// resolve gives flushes their target as soon as all writes before them are cut.
func (c *Core) resolve() {
	for c.unresolved > 0 {
		f := c.flushes.At(c.flushes.Len() - c.unresolved)
		if f.ord > c.ordCut {
			return
		}
		f.target = c.lastSeq
		c.unresolved--
	}
}

// cutWhole records that a write has nothing left to cut, and queues it to complete with err at seq.
func (c *Core) cutWhole(p part, seq layout.Seq, err error) {
	c.begun = false
	c.ordCut = p.ord
	if !c.forMap {
		c.acks.Push(waiter{p.write, seq, p.durable, err})
	}
}

// ackWrites completes the writes whose stripes are acknowledged. Durable writes go on to wait for the flush.
func (c *Core) ackWrites() {
	for c.acks.Len() > 0 && c.acks.At(0).seq <= c.acked {
		w := c.acks.Pop()
		if w.durable {
			c.durables.Push(w)
			continue
		}
		c.do(Action{Kind: WriteDone, Write: w.write, Err: w.err})
	}
}

// flushWaiters completes durable writes and flushes up to the flushed seq.
func (c *Core) flushWaiters() {
	for c.durables.Len() > 0 && c.durables.At(0).seq <= c.flushed {
		w := c.durables.Pop()
		c.do(Action{Kind: WriteDone, Write: w.write, Err: w.err})
	}
	for c.flushes.Len() > c.unresolved && c.flushes.At(0).target <= c.flushed {
		c.do(Action{Kind: FlushDone, Flush: c.flushes.Pop().id})
	}
	for c.ackFlushes.Len() > 0 && c.ackFlushes.At(0).target <= c.flushed {
		c.do(Action{Kind: FlushDone, Flush: c.ackFlushes.Pop().id})
	}
}

// refuse fails pending writes with err, in order. Unless all is set, it stops at the first write without
// payload. A partly cut write first waits for the stripes that it already has. This ensures that nothing
// refers to a durable write's buffers after its WriteDone.
func (c *Core) refuse(err error, all bool) {
	for whole := true; c.pending.Len() > 0; {
		if whole && !all && c.noPayload() {
			break
		}
		p := c.pending.Pop()
		whole = p.last
		if p.r.Kind == stripe.Write {
			c.held -= layout.BlockCount(p.r.Count).Bytes()
			c.pendBlocks -= layout.BlockCount(p.r.Count)
		}
		switch {
		case !p.last:
		case c.begun:
			c.cutWhole(p, c.lastSeq, err)
		default:
			c.do(Action{Kind: WriteDone, Write: p.write, Err: err})
		}
		c.ordCut = p.ord
	}
	c.ackWrites()
	c.resolve()
	c.flushWaiters()
}

// noPayload reports whether the rest of the first pending write has no payload, as with a discard.
func (c *Core) noPayload() bool {
	if c.forMap || c.pending.Len() == 0 {
		return false
	}
	for i := 0; i < c.pending.Len(); i++ {
		if p := c.pending.At(i); p.r.Kind == stripe.Write {
			return false
		} else if p.last {
			return true
		}
	}
	return true
}
