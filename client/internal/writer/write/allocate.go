package write

import (
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// backoff spaces out retries exponentially. The zero value allows a request immediately.
type backoff struct {
	at, wait time.Duration // earliest time of the next request; current delay
}

// passed reports whether the next request may be sent, and if so clears the timer.
func (b *backoff) passed(now time.Duration) bool {
	if now < b.at {
		return false
	}
	b.at = 0
	return true
}

// refused doubles the delay, up to limit, and starts the timer.
func (b *backoff) refused(now, limit time.Duration) {
	b.wait = min(max(2*b.wait, retryFirst), limit)
	b.at = now + b.wait
}

// allocate requests a segment for a waiting stripe, and spares. Spares have their own backoff, so a refused
// request for them does not delay a segment that is needed now.
func (c *Core) allocate(now time.Duration) {
	spare := c.spareRetry.passed(now)
	if !c.mayAllocate() || !c.retry.passed(now) {
		return
	}
	needed, ahead := 0, 0
	if c.need {
		needed = 1
	}
	if !c.forMap && !c.releasing && c.ordSubmit > 0 && spare && len(c.allocations) == 0 {
		healthy, length := c.usableSpares(now)
		want := c.targetSpares(now, healthy, length)
		ahead = max(0, want-healthy)
		if healthy >= want && c.Width() > 1 { // Replace the unusable spares too, or their devices would stay idle.
			ahead = len(c.spares) - healthy
		}
		ahead = max(ahead, c.replacementsNeeded(now))
		if healthy >= want || len(c.spares)+needed+ahead > MaxSpare {
			c.returnUnusable(now)
		}
	}
	if c.need && c.spareRoom() == 0 && len(c.spares) > 0 { // no spare fits, so make room for one that does
		c.close(c.spares[0], abandoned)
	}
	count := min(needed+ahead, c.spareRoom())
	if count == 0 {
		return
	}
	c.requests++
	a := &Allocation{Request: c.requests, Map: c.forMap, Count: count, Ahead: count - min(count, needed), MinLength: c.needLength,
		Wide: c.Width() > 1, Avoid: c.peers.avoided(now), failures: c.failures}
	if c.urgent() {
		a.Urgent, a.Count, a.Ahead = true, 1, 0
		a.MinLength = max(c.needLength, min(c.displaced(), maxUrgentLength))
		a.unsynced = c.log.Len() > 0 && c.moving.Len() == 0
	}
	c.allocations = append(c.allocations, a)
	c.do(Action{Kind: Allocate, Allocation: a})
}

// mayAllocate reports whether an allocation may be sent. Normally only one is in flight. But a needed segment
// does not wait for requests sent before the last server failure. Those requests do not avoid that server,
// and creating a shard on an unresponsive server takes seconds.
func (c *Core) mayAllocate() bool {
	n := len(c.allocations)
	return n == 0 || c.need && n < maxAllocations && c.allocations[n-1].failures < c.failures
}

// spareRoom returns how many more segments may be requested without exceeding MaxSpare.
func (c *Core) spareRoom() int {
	n := MaxSpare - len(c.spares)
	for _, a := range c.allocations {
		n -= a.Count
	}
	return n
}

// urgent reports whether the needed segment may come from the reserve, the last part of each device
// (docs/internals/space.md). It may if the cell is full and the waiting stripe either has a seq already or
// has no payload.
func (c *Core) urgent() bool {
	return c.need && c.noRoom && (c.moving.Len() > 0 || c.noPayload())
}

// maxUrgentLength bounds the shard length requested for an urgent segment, unless a single unit is longer.
const maxUrgentLength = 16 << 20

// displaced returns the shard length that all displaced stripes need together. Those are the unflushed
// stripes of segments that a failover has abandoned.
func (c *Core) displaced() (sum layout.ShardOffset) {
	for i := 0; i < c.moving.Len(); i++ {
		e := *c.moving.At(i)
		sum += layout.ShardOffset(c.cfg.Geometry.ShapeFor(e.blocks(), e.stripe.Seq()).Unit)
	}
	return sum
}

// targetSpares returns how many spares ten seconds of writing need, between MinSpare and MaxSpare. The
// arguments are the number of healthy spares and their total shard length.
func (c *Core) targetSpares(now time.Duration, healthy int, ahead layout.ShardOffset) int {
	n, length := healthy, max(c.lastLength, layout.FirstShardLength)
	for lacking := c.rate.tenSeconds(now) - ahead; lacking > 0 && n < MaxSpare; n++ {
		length = min(2*length, layout.MaxShardLength) // assume doubling; a later call corrects a shortfall
		lacking -= length
	}
	return min(max(n, MinSpare+c.sparesToWiden()), MaxSpare)
}

// usableSpares counts the spares that need no replacement, and their length.
func (c *Core) usableSpares(now time.Duration) (n int, length layout.ShardOffset) {
	for _, s := range c.spares {
		if c.usable(now, s) {
			n++
			length += s.pub.Length
		}
	}
	return n, length
}

// returnUnusable closes the spares that need a replacement, so that they are sealed empty.
func (c *Core) returnUnusable(now time.Duration) {
	for i := len(c.spares) - 1; i >= 0; i-- {
		if s := c.spares[i]; !c.usable(now, s) {
			c.close(s, abandoned)
		}
	}
}

// Granted answers an Allocate.
func (c *Core) Granted(now time.Duration, id RequestID, segments []Segment, err error) {
	at := slices.IndexFunc(c.allocations, func(a *Allocation) bool { return a.Request == id })
	if c.err != nil || c.grantedCold(now, id, segments, err) || at < 0 {
		return
	}
	asked := c.allocations[at]
	c.allocations = slices.Delete(c.allocations, at, at+1)
	if err == nil {
		err = c.checkGrant(segments)
	}
	if err != nil {
		c.notGranted(now, asked, err)
		c.step(now)
		return
	}
	c.retry = backoff{}
	switch short := asked.Count - len(segments); {
	case short > 0: // the cell has too little space for all the spares
		c.spareRetry.refused(now, retryMax)
	case asked.Ahead > 0:
		c.spareRetry = backoff{}
	}
	c.noRoom, c.space.after = c.noRoom && asked.Urgent, 0
	for _, g := range segments {
		s := c.newSegment(g)
		s.knownFailures, s.urgent = asked.failures, asked.Urgent
		if g.Geometry.K < c.cfg.Geometry.K {
			s.narrowedFor = asked.Avoid
		}
		c.spares = append(c.spares, s)
		c.lastLength, c.lastK = g.Length, g.Geometry.K
	}
	c.allowWidth(segments[0].Width)
	c.step(now)
}

// notGranted handles a failed allocation. It stops the writer on a fatal error, and otherwise backs off. If
// the cell is full, uncut payload waits or is refused. Displaced stripes and discards retry immediately from
// the reserve: a stripe that has a seq must complete, and a discard may free space.
func (c *Core) notGranted(now time.Duration, asked *Allocation, err error) {
	limit := retryMax
	switch {
	case fatalMetaError(err):
		c.end(errs.Wrap(err, "allocate segments"))
		return
	case asked.Ahead == asked.Count:
		c.spareRetry.refused(now, limit)
		return
	case errs.KindOf(err) != errs.NoSpace || !c.need:
	case c.forMap:
		c.abort(errs.Wrap(err, "write map pages"))
	default:
		c.noRoom = true
		if asked.Urgent { // The next segment may be wider than the last, and then needs less of each device.
			c.lastK = 0
		}
		if asked.unsynced { // servers count a unit as reserved and as used until it is synced
			c.autoFlushSeq = c.lastSeq
		}
		if c.keepsWaiting(asked) {
			c.autoFlushSeq = c.lastSeq // only a sealed segment can be collected
		} else {
			c.refuse(errs.Wrap(err, "write"), asked.Urgent && !asked.unsynced)
		}
		limit = noSpaceRetry
		if c.urgent() && !asked.Urgent {
			c.retry = backoff{}
			return
		}
	}
	c.retry.refused(now, limit)
}

// checkGrant rejects an empty or invalid grant.
func (c *Core) checkGrant(segments []Segment) error {
	bad := func(g Segment, format string, args ...any) error {
		args = append([]any{g.ID}, args...)
		return errs.New(errs.InvalidArgument, "", "segment %d: "+format, args...)
	}
	if len(segments) == 0 {
		return errs.New(errs.Unavailable, "", "the reply has no segments")
	}
	for _, g := range segments {
		switch {
		case g.ID == 0 || !g.Geometry.Valid() || len(g.Shards) != g.Geometry.Shards():
			return bad(g, "geometry %v with %d shards", g.Geometry, len(g.Shards))
		case g.Length < layout.BlockSize || g.Length > layout.MaxShardLength:
			return bad(g, "%d bytes per shard", g.Length)
		}
	}
	return nil
}
