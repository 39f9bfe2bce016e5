package write

import (
	"time"

	"strake/client/internal/fifo"
	"strake/internal/errs"
)

// Release flushes, seals all and ends in Released. No write is taken any more.
func (c *Core) Release(now time.Duration) {
	c.releasing = true
	c.step(now)
}

// finish ends a release: once all is flushed, segments with stripes are
// sealed; unused ones go back with the lease.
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

// LeaseLost ends the writer: another one took the volume, or the session is gone.
func (c *Core) LeaseLost(_ time.Duration, err error) {
	if c.err == nil {
		c.end(errs.As(err, errs.LeaseLost, "write"))
	}
}

// end answers everything with err: the writer has ended.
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
		if p := c.pending.Pop(); p.last && !c.mapped {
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

// errClosed is what a released writer answers.
var errClosed = errs.New(errs.Closed, "write", "the volume was released")
