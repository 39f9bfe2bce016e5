package write

import (
	"time"

	"strake/client/internal/fifo"
	"strake/internal/errs"
)

// Release stops accepting writes, flushes everything, seals the used segments, and then emits Released.
func (c *Core) Release(now time.Duration) {
	c.releasing = true
	c.step(now)
}

// finish completes a release. Once everything is flushed, it seals the open segments. Spares are returned
// with the lease.
func (c *Core) finish(now time.Duration) {
	if !c.releasing || c.pending.Len() > 0 || c.log.Len() > 0 || c.err != nil {
		return
	}
	for len(c.open) > 0 {
		c.close(c.open[0], full)
	}
	c.sealAll(now)
	if len(c.closed) > 0 || len(c.allocations) > 0 || c.cold.allocation != nil {
		return
	}
	c.err = errClosed
	c.do(Action{Kind: Released, Seq: c.lastSeq})
}

// LeaseLost stops the writer because another writer took the volume or the session has ended.
func (c *Core) LeaseLost(_ time.Duration, err error) {
	if c.err == nil {
		c.end(errs.As(err, errs.LeaseLost, "write"))
	}
}

// end stops the writer and fails all incomplete writes and flushes with err.
func (c *Core) end(err error) {
	if err == nil {
		err = errs.LeaseLost
	}
	c.err = err
	for _, q := range []*fifo.Queue[waiter]{&c.durables, &c.acks} {
		for q.Len() > 0 {
			w := q.Pop()
			c.do(Action{Kind: WriteDone, Write: w.write, Err: err})
		}
	}
	for c.pending.Len() > 0 {
		if p := c.pending.Pop(); p.last && !c.forMap {
			c.do(Action{Kind: WriteDone, Write: p.write, Err: err})
		}
	}
	for _, q := range []*fifo.Queue[flush]{&c.flushes, &c.ackFlushes} {
		for q.Len() > 0 {
			c.do(Action{Kind: FlushDone, Flush: q.Pop().id, Err: err})
		}
	}
	c.unresolved, c.pendBlocks = 0, 0
	c.do(Action{Kind: Fail, Err: err})
}

// errClosed is the error that a released writer returns.
var errClosed = errs.New(errs.Closed, "write", "the volume was released")
