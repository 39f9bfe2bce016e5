package reader

import (
	"context"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/peers/lateness"
	"strake/client/internal/reader/read"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

const (
	// After recheckAfter, a late call's shard may have moved.
	recheckAfter = 100 * time.Millisecond
	// A read that is still late after recheckAfter also tries the suspect devices. A large read costs more
	// to repeat, so it waits for avoidedFor first.
	avoidedFor = time.Second
)

// pending reports whether the read is still waiting for this call, which may be nil.
func (c *shardCall) pending() bool { return c != nil && !c.answered && !c.canceled }

// latenessRequest describes the call to the estimator. The call is given the size of its read's largest
// request, because the two share the links, and the read gains nothing if the smaller one finishes sooner.
func (c *shardCall) latenessRequest() lateness.Request {
	return lateness.Request{Server: c.to.Server, Device: c.to.Device, Class: c.f.class, Op: lateness.Read, Bytes: c.f.largest, SentAt: c.sentAt}
}

func (f *fetcher) judge(c *shardCall, now time.Time) peers.Verdict {
	verdict := f.peers.Judge(c.latenessRequest(), f.reader.Tenant, now)
	if verdict.Fresh {
		request := frame.Request{Kind: frame.Read, Class: f.class, Tenant: f.reader.Tenant, Job: f.reader.Job}
		f.peers.Repeat(c.latenessRequest(), request, c.body.Shard, c.body.Ranges[0])
	}
	return verdict
}

// hedgeLateCalls handles the calls that are late, and schedules the next check.
func (f *fetcher) hedgeLateCalls(ctx context.Context) {
	now := f.rt.Now()
	for id, n := 0, len(f.sent); id < n && !f.over; id++ {
		if c := f.sent[id]; c.pending() && !now.Before(c.lateAt) {
			f.check(ctx, c, now)
		}
	}
	f.setLate()
}

// check hedges a call if it is late, and either its device is suspect or the budget allows that.
func (f *fetcher) check(ctx context.Context, c *shardCall, now time.Time) {
	health, verdict := f.peers.Health, f.judge(c, now)
	// A call that has waited long is checked less often, because a stall can hold up thousands.
	c.lateAt = now.Add(max(verdict.NotBefore, min(max(verdict.Waited/16, lateness.MinLate), recheckAfter)))
	switch {
	case verdict.NotBefore > 0:
	case !c.late && verdict.Suspect:
		f.hedge(ctx, c)
	case !c.late && health.MayHedge(f.largest, verdict, now):
		health.Spend(f.hedge(ctx, c), f.largest)
	case verdict.Waited >= recheckAfter:
		f.stillLate(ctx, c, verdict.Waited)
	}
}

// hedge asks other shards for a call's bytes, and returns how many requests that took.
func (f *fetcher) hedge(ctx context.Context, c *shardCall) (requests int) {
	c.late = true
	if !f.hedged {
		f.hedged = true
		f.reader.Stats.HedgedReads.Add(1)
		f.reader.Stats.Tally(f.class).Hedged()
	}
	before := f.extra
	f.act(ctx, f.op.Late(c.id))
	return f.extra - before
}

// LeastBusy implements read.Load.
func (f *fetcher) LeastBusy(id layout.SegmentID, set layout.Mask) layout.ShardIndex {
	return f.peers.Health.LeastBusy(f.segment(id), set)
}

// stillLate handles a call that no hedge has replaced. It aborts the attempt if a new attempt may be faster.
func (f *fetcher) stillLate(ctx context.Context, c *shardCall, waited time.Duration) {
	switch {
	case f.seen.Has(read.Moved) || f.session.Places.Outdated(f.segment(c.req.Segment)):
		f.seen |= read.Moved
		f.act(ctx, f.op.Abort(errs.New(errs.Unavailable, "", "server %d is unresponsive and its shards have moved", c.to.Server)))
	case c.late && f.seen.Has(read.Avoided) && !f.reader.Salvage && (f.largest < lateness.Large || waited >= avoidedFor):
		f.act(ctx, f.op.Abort(errs.New(errs.Unavailable, "", "server %d is unresponsive", c.to.Server)))
	default:
		f.session.Recheck(c.req.Segment)
	}
}

// setLate publishes to the watchdog when the next call is late.
func (f *fetcher) setLate() {
	var next int64
	for _, c := range f.sent {
		if c.pending() {
			if at := f.watchdog.at(c.lateAt); next == 0 || at < next {
				next = at
			}
		}
	}
	f.lateAt.Store(next)
}
