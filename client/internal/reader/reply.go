package reader

import (
	"context"

	"strake/client/internal/peers"
	"strake/client/internal/reader/read"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
)

// replied verifies a finished call and passes the verdict to the Op.
func (f *fetcher) replied(ctx context.Context, c *shardCall) {
	if c.canceled {
		return
	}
	kind := errs.KindOf(c.Err)
	f.noteHealth(c)
	if peers.Slowed(&c.Reply) {
		call.NoteThrottled(ctx)
	}
	if c.Reply.Crowded {
		call.NoteCrowded(ctx)
	}
	if kind == errs.Overloaded && c.retries < overloadBackoff.Tries {
		f.resend(ctx, c)
		return
	}
	if kind != errs.OK {
		f.noteFailure(c, kind)
	} else if c.Reply.Generation != c.body.Shard.Generation {
		c.Err = errs.New(errs.StaleGeneration, "", "shard %v has generation %d, its placement says %d", c.body.Shard.ShardKey, c.Reply.Generation, c.body.Shard.Generation)
	}
	if kind == errs.Deadline && f.missedDeadline(ctx, c) {
		return
	}
	if plantedbug.Is(plantedbug.StaleReadBuffer) && c.Err == nil && len(c.Into[0]) >= 2*layout.BlockSize {
		copy(c.Into[0][layout.BlockSize:], c.Into[0][:layout.BlockSize])
	}
	verdict := c.req.Check(read.Reply{Meta: c.ReplyMeta, Sums: c.Reply.Sums, Bufs: c.Into}, c.Err)
	c.revision = verdict.Revision
	if f.mapUnchecked && verdict.ContradictsMap() {
		f.seen |= read.Contradicted
	}
	f.act(ctx, f.op.Replied(c.id, verdict))
}

// noteHealth records what a finished call says about its device.
func (f *fetcher) noteHealth(c *shardCall) {
	now := f.rt.Now()
	if c.Reply.Kind != 0 {
		f.peers.NoteReply(f.class, &c.Reply, now)
		f.reader.Stats.Tally(f.class).Reply(c.Reply.Queue, c.Reply.Throttled)
	}
	// A small request at either end of a large read would make its server look fast.
	if isEdge := !c.req.Degraded() && c.req.Bytes() < f.largest/2; !isEdge {
		f.peers.Ended(c.latenessRequest(), c.Reply, c.Err, now)
	}
}

// noteFailure records the symptoms of a failed call.
func (f *fetcher) noteFailure(c *shardCall, kind errs.Kind) {
	switch kind {
	case errs.Unavailable:
		f.seen |= read.Unavailable
		if c.disconnected() {
			f.seen |= read.Disconnected
		}
		if c.Reply.Status == errs.OK { // no reply came
			f.seen |= read.Unreachable
		}
		f.session.Recheck(c.req.Segment)
	case errs.Corrupt:
		f.session.Recheck(c.req.Segment)
	case errs.NotHere:
		f.seen |= read.NotHere
	case errs.StaleEpoch:
		if rd := f.reader; rd.Fenced != nil {
			rd.Fenced(errs.New(errs.StaleEpoch, "write "+rd.Name, "a newer writer holds the volume"))
		}
	}
}

// missedDeadline handles a call that failed with Deadline, and reports whether it has
// passed the outcome to the Op. When a server refuses a request that cannot meet its
// deadline, the read fails at once unless the hedge budget allows other shards: always
// trying them would multiply an overload. A connect timeout counts as an unreachable server.
func (f *fetcher) missedDeadline(ctx context.Context, c *shardCall) (handled bool) {
	switch health := f.peers.Health; {
	case c.Reply.Status != errs.Deadline || c.Request.Deadline == 0:
		c.Err = errs.As(c.Err, errs.Unavailable, "")
	case c.req.Degraded() || c.late: // other shards have been asked already
	case health.MayHedge(0, peers.Verdict{}, f.rt.Now()): // The read would otherwise fail, so its bytes are not charged.
		before := f.extra
		f.act(ctx, f.op.Replied(c.id, c.req.Check(read.Reply{}, c.Err)))
		health.Spend(f.extra-before, 0)
		return true
	default:
		f.act(ctx, f.op.Abort(c.Err))
		return true
	}
	return false
}
