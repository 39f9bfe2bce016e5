package client

import (
	"context"
	"time"

	"strake/client/internal/peers"
	"strake/internal/errs"
)

// tooLate deals with a call that ended with Deadline, and tells whether that is all.
// A server that says so at once spares the caller the wait: the read ends, unless
// others may be asked within the budget of hedges. Asking them always would multiply
// what an overload refuses. A connection that took too long is one of a server that
// is out of reach.
func (f *fetcher) tooLate(ctx context.Context, c *shardCall) (done bool) {
	switch pace := f.v.cell.peers.Health; {
	case c.Reply.Status != errs.Deadline || c.Request.Deadline == 0:
		c.Err = errs.As(c.Err, errs.Unavailable, "")
	case c.req.Degraded() || c.late: // others are asked already
	case pace.MayRetry(c.to.Server):
		before := f.extra
		f.act(ctx, f.op.Replied(c.id, c.req.Check(nil, nil, c.Err)))
		pace.Spend(f.extra - before)
		return true
	default:
		f.act(ctx, f.op.Abort(c.Err))
		return true
	}
	return false
}

// tellLate tells of the calls that take too long, where others may be asked, and
// looks again later where the budget is used up.
func (f *fetcher) tellLate(ctx context.Context) {
	now := time.Now()
	shards := f.v.cell.peers
	n := len(f.calls)
	for id := 0; id < n && !f.over; id++ {
		c := f.calls[id]
		if c == nil || c.answered || c.canceled || now.Before(c.lateAt) {
			continue
		}
		if c.late {
			f.stillLate(ctx, c, now)
			continue
		}
		if again := shards.Throttled(peers.Flow{Server: c.to.Server, Class: f.class, Tenant: f.v.tenant}, now); again > 0 {
			c.lateAt = now.Add(again)
			continue
		}
		granted, fresh, again := shards.Health.MayHedge(c.to.Server, c.req.Bytes(), c.sentAt, now)
		if !granted {
			c.lateAt = now.Add(again)
			continue
		}
		if fresh {
			f.probe(c)
		}
		c.late, c.lateAt = true, now.Add(peers.MinUnresponsive)
		if !f.hedged {
			f.hedged = true
			f.v.stats.hedged.Add(1)
			f.v.tally(f.class).hedge()
		}
		before := f.extra
		f.act(ctx, f.op.Late(id))
		if !shards.Health.Suspect(c.to.Server) { // else what is asked is that server's share
			shards.Health.Spend(f.extra - before)
		}
	}
	f.setLate()
}

// stillLate looks whether a call that others could not make up for waits at a place that
// its shard has left. It would wait for ever.
func (f *fetcher) stillLate(ctx context.Context, c *shardCall, now time.Time) {
	if f.moved = f.moved || f.v.cell.session.Places.Outdated(f.segment(c.req.Segment)); f.moved {
		f.act(ctx, f.op.Abort(errs.New(errs.Unavailable, "", "server %d is unresponsive and its shards have moved", c.to.Server)))
		return
	}
	f.v.cell.session.Recheck(c.req.Segment)
	c.lateAt = now.Add(peers.MinUnresponsive)
}

// setLate tells the watch of the next call that is to be looked at.
func (f *fetcher) setLate() {
	var next time.Time
	for _, c := range f.calls {
		if c != nil && !c.answered && !c.canceled && (next.IsZero() || c.lateAt.Before(next)) {
			next = c.lateAt
		}
	}
	if next.IsZero() {
		f.lateAt.Store(0)
		return
	}
	f.lateAt.Store(f.v.cell.watch.at(next))
}
