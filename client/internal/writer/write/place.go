package write

import (
	"slices"
	"time"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// place assigns stripes to segments. It moves the displaced ones (the unflushed stripes of abandoned
// segments) in seq order, and only then cuts new ones, so seqs ascend in every segment.
func (c *Core) place(now time.Duration) {
	c.need, c.needLength = false, 0
	if now < c.pauseUntil {
		return
	}
	c.pauseUntil = 0
	for c.moving.Len() > 0 {
		e := *c.moving.At(0)
		s := c.forMoved(now, e)
		if s == nil {
			return
		}
		c.moving.Pop()
		c.move(now, e, s)
	}
	c.build(now)
	if c.limited(now) {
		c.build(now)
	}
	c.freed = false
}

// forMoved returns a segment for a displaced stripe: an open one whose last seq is lower, or else a spare. It
// must be newer than the stripe's previous segment, because readers and recovery use the copy in the newest
// segment. forMoved returns nil if the stripe must wait for an in-flight slot or a grant.
func (c *Core) forMoved(now time.Duration, e *entry) *segment {
	seq, from, busy := e.stripe.Seq(), e.stripe.Segment.ID, false
	for _, s := range c.open {
		if s.pub.ID < from || !s.fits(e.blocks(), seq) {
			continue
		}
		if s.flight < c.cfg.InFlight {
			return s
		}
		busy = true
	}
	if busy {
		return nil
	}
	if s := c.openSpare(now, e.blocks(), seq, from); s != nil {
		return s
	}
	c.need = true
	g := c.cfg.Geometry
	if c.lastK != 0 {
		g.K = min(g.K, c.lastK)
	}
	for i := 0; i < c.moving.Len(); i++ { // request a length that fits the largest displaced stripe
		d := *c.moving.At(i)
		c.needLength = max(c.needLength, layout.ShardOffset(g.ShapeFor(d.blocks(), d.stripe.Seq()).Unit))
	}
	return nil
}

// forNew returns the segment for a new stripe: the one that forWide picks for a wide writer (see wide.go),
// or else the open segment with the fewest stripes in flight. It opens a spare if none is open, and returns
// nil if a new stripe must wait.
func (c *Core) forNew(now time.Duration) *segment {
	if c.forMap {
		return c.forPage(now)
	}
	if c.Width() > 1 {
		if s := c.forWide(now); s != nil {
			return s
		}
	}
	var best *segment
	for _, s := range c.open {
		if c.takes(s) && (best == nil || s.flight < best.flight) {
			best = s
		}
	}
	if best == nil && c.openForWrites() == 0 && c.Unflushed() < c.movable() {
		best = c.openSpare(now, 0, c.lastSeq+1, 0)
		c.need = best == nil
	}
	return best
}

// takes reports whether s can accept a new stripe of client writes now. Map checkpoints are bounded by
// MaxPlace instead. A wide writer's open segments can hold more unflushed data than a failover is sure to
// find room for (see movable). So a wide writer checks that limit for each stripe, and not only when it
// opens a segment.
func (c *Core) takes(s *segment) bool {
	return !s.cold && s.flight < c.cfg.InFlight && (c.Unflushed() < c.movable() || c.Width() == 1)
}

// oldestForWrites returns the oldest open segment for client writes. One must exist.
func (c *Core) oldestForWrites() *segment {
	if c.open[0].cold {
		return c.open[1]
	}
	return c.open[0]
}

// openSpare opens the first healthy spare that is newer than segment after and fits a stripe of n blocks.
func (c *Core) openSpare(now time.Duration, n layout.BlockCount, seq layout.Seq, after layout.SegmentID) *segment {
	for _, s := range c.spares {
		if s.pub.ID < after || !s.healthy(now) || !s.fits(n, seq) {
			continue
		}
		c.startUsing(s)
		return s
	}
	return nil
}

// startUsing opens a spare, in the place of the oldest open segment if there are too many.
func (c *Core) startUsing(s *segment) {
	if c.openForWrites() == c.openLimit() {
		c.close(c.oldestForWrites(), full)
	}
	c.spares = remove(c.spares, s)
	s.state = open
	c.open = append(c.open, s)
}

// limited opens another segment if the open ones have been saturated for openAfter, and reports whether it
// did. They are saturated when all their in-flight slots are taken and a full stripe is pending.
func (c *Core) limited(now time.Duration) bool {
	limited := c.openForWrites() > 0 && !c.forMap && c.pendBlocks >= fullStripe(c.oldestForWrites().pub.Geometry) && c.Unflushed() < c.movable()
	for _, s := range c.open {
		limited = limited && !c.takes(s)
	}
	switch {
	case !limited:
		c.limitedSince = -1
	case c.limitedSince < 0:
		c.limitedSince = now
	case now-c.limitedSince >= openAfter && c.openForWrites() < MaxOpen:
		c.limitedSince = -1
		return c.openSpare(now, 0, c.lastSeq+1, 0) != nil
	}
	return false
}

// move places the next copy of a displaced stripe in s. The copy has the same epoch, seq and content.
func (c *Core) move(now time.Duration, e *entry, s *segment) {
	old := e.stripe
	old.shared = true
	st := &Stripe{Copy: old.Copy + 1, Header: &stripe.Header{Flags: old.Header.Flags, Seq: old.Header.Seq,
		Blocks: old.Header.Blocks, Ranges: old.Header.Ranges}, Pieces: old.Pieces, Durable: old.Durable, shared: true}
	c.assign(now, e, st, s, s.pub.Geometry.ShapeFor(e.blocks(), st.Header.Seq))
	c.do(Action{Kind: Move, Stripe: st, Shards: e.parts, From: old.Header.Segment})
}

// assign gives a copy its location in s and counts it as in flight.
func (c *Core) assign(now time.Duration, e *entry, st *Stripe, s *segment, shape layout.Shape) {
	h := st.Header
	h.Cell, h.Volume, h.Epoch = c.cfg.Cell, c.cfg.Volume, c.cfg.Epoch
	h.Segment, h.Geometry, h.Shape = s.pub.ID, s.pub.Geometry, shape
	if !c.forMap {
		h.Flushed = c.flushed
	}
	h.Offset = s.take(h.Seq, shape.Unit)
	st.Segment, st.SentAt = s.pub, now
	e.stripe, e.seg, e.parts = st, s, h.Participants()
	e.stored, e.durable, e.resend = 0, 0, 0
	c.flight = append(c.flight, e)
	if !s.cold {
		c.rate.add(now, layout.ShardOffset(shape.Unit))
	}
	if s.spent() {
		c.close(s, full)
	}
}

// close takes an open segment, or a spare, out of use.
func (c *Core) close(s *segment, state segState) {
	switch s.state {
	case open:
		if s == c.cold.segment {
			c.cold.segment = nil
		}
		c.open = remove(c.open, s)
		c.closed = append(c.closed, s)
	case spare:
		c.spares = remove(c.spares, s)
		c.closed = append(c.closed, s)
	}
	s.state = state
}

// closeUrgent takes the urgent segments out of use, so that a write with payload asks for an ordinary one.
func (c *Core) closeUrgent() {
	for i := len(c.open) - 1; i >= 0; i-- {
		if c.open[i].urgent {
			c.close(c.open[i], full)
		}
	}
	for i := len(c.spares) - 1; i >= 0; i-- {
		if c.spares[i].urgent {
			c.close(c.spares[i], abandoned)
		}
	}
}

func remove[T comparable](list []T, v T) []T {
	if i := slices.Index(list, v); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}
