package reader

import (
	"context"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/reader/read"
	"strake/internal/errs"
	"strake/internal/layout"
)

// pending reports whether the read is still waiting for this call, which may be nil.
func (c *shardCall) pending() bool { return c != nil && !c.answered && !c.canceled }

func (c *shardCall) judgedSize() int { return peers.JudgedSize(c.req.Bytes(), c.f.largest) }

// hedgeLateCalls handles the calls that are late, and schedules the next check.
func (f *fetcher) hedgeLateCalls(ctx context.Context) {
	now := f.rt.Now()
	for id, n := 0, len(f.sent); id < n && !f.over; id++ {
		switch c := f.sent[id]; {
		case !c.pending() || now.Before(c.lateAt):
		case c.late:
			f.stillLate(ctx, c, now)
		default:
			f.hedge(ctx, c, now)
		}
	}
	f.setLate()
}

// hedge asks other shards for a late call's bytes. It postpones that while the call waits
// for its link or its class's rate limit, while other servers pause as long or are silent too, or while the hedge budget is used up.
func (f *fetcher) hedge(ctx context.Context, c *shardCall, now time.Time) {
	allowed := max(c.allowed, f.peers.Health.Pauses.Usual(c.to.Server, c.judgedSize(), now))
	from := c.countsFrom(now)
	c.silent = max(c.silent, now.Sub(from))
	if due := from.Add(allowed); now.Before(due) {
		c.lateAt = due
		return
	}
	if again := f.peers.Throttled(peers.Flow{Server: c.to.Server, Class: f.class, Tenant: f.reader.Tenant}, now); again > 0 {
		c.lateAt = now.Add(again)
		return
	}
	health := f.peers.Health
	granted, suspect, again := f.mayHedge(c, now)
	if !granted {
		c.lateAt = now.Add(again)
		return
	}
	if suspect {
		f.probe(c)
	}
	if health.Suspect(c.to.Server) && health.Stalled(f.segment(c.req.Segment), c.judgedSize(), now.Sub(c.sentAt)) {
		f.stillLate(ctx, c, now)
		return
	}
	c.late, c.lateAt = true, now.Add(peers.MinUnresponsive)
	if !f.hedged {
		f.hedged = true
		f.reader.Stats.HedgedReads.Add(1)
		f.reader.Stats.Tally(f.class).Hedged()
	}
	before, bytes := f.extra, c.judgedSize()
	f.act(ctx, f.op.Late(c.id))
	if !health.Suspect(c.to.Server) { // otherwise the requests replace that server's share
		health.Spend(f.extra-before, bytes)
	}
}

// mayHedge is Health.MayHedge, except that a wait which the class's queues explain does not make a server
// unresponsive, and so gives no hedge beyond the budget.
func (f *fetcher) mayHedge(c *shardCall, now time.Time) (granted, suspect bool, again time.Duration) {
	health := f.peers.Health
	if left := health.Queues.Usual(f.class, now) - now.Sub(c.sentAt); left > 0 {
		return health.MayRetry(c.to.Server, c.judgedSize()), false, left
	}
	return health.MayHedge(c.to.Server, c.judgedSize(), c.countsFrom(now), now)
}

// LeastBusy implements read.Load.
func (f *fetcher) LeastBusy(id layout.SegmentID, set layout.Mask) layout.ShardIndex {
	return f.peers.Health.LeastBusy(f.segment(id), set)
}

// stillLate handles a call that hedging could not replace. If its shard has moved, the
// call would wait forever, so the attempt is aborted.
func (f *fetcher) stillLate(ctx context.Context, c *shardCall, now time.Time) {
	if f.seen.Has(read.Moved) || f.session.Places.Outdated(f.segment(c.req.Segment)) {
		f.seen |= read.Moved
		f.act(ctx, f.op.Abort(errs.New(errs.Unavailable, "", "server %d is unresponsive and its shards have moved", c.to.Server)))
		return
	}
	f.session.Recheck(c.req.Segment)
	c.lateAt = now.Add(peers.MinUnresponsive)
}

// setLate publishes to the watch when the next call is late.
func (f *fetcher) setLate() {
	var next int64
	for _, c := range f.sent {
		if c.pending() {
			if at := f.watch.at(c.lateAt); next == 0 || at < next {
				next = at
			}
		}
	}
	f.lateAt.Store(next)
}
