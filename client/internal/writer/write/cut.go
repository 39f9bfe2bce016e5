package write

import (
	"time"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// build cuts stripes from the pending writes while one is due and a segment can accept it.
func (c *Core) build(now time.Duration) {
	for c.pending.Len() > 0 {
		if c.pending.At(0).r.Kind == stripe.Write {
			c.closeUrgent()
		}
		s := c.forNew(now)
		if s == nil || !c.due(now, s.pub.Geometry) {
			return
		}
		c.cut(now, s)
	}
}

// due reports whether the pending writes should be cut now.
func (c *Core) due(now time.Duration, g layout.Geometry) bool {
	switch {
	case c.unresolved > 0, c.releasing, c.forMap:
		return true
	case c.pendBlocks >= fullStripe(g), c.freed && c.pendBlocks.Bytes() >= GatherLeast:
		return true
	case c.groupCommit.shouldWait(now):
		return false
	case len(c.flight) == 0:
		return true
	}
	return now-c.pending.At(0).at >= CutAfter
}

// dueAt returns when the result of due may change without any input.
func (c *Core) dueAt() time.Duration {
	if c.groupCommit.missing > 0 {
		return c.groupCommit.until
	}
	return c.pending.At(0).at + CutAfter
}

func fullStripe(g layout.Geometry) layout.BlockCount { return layout.BlockCount(g.K) * blocksPerUnit }

// cut builds the next stripe from the pending writes and places it in s.
func (c *Core) cut(now time.Duration, s *segment) {
	st := c.newStripe()
	seq := c.lastSeq + 1
	st.Copy = 1
	st.Header.Seq = seq
	var shape layout.Shape
	if c.forMap {
		shape = c.gatherPages(s, st)
	} else {
		c.gather(s, st)
		shape = s.pub.Geometry.ShapeFor(layout.BlockCount(st.Header.Blocks), seq)
	}
	c.freed = false
	c.consumed.Stripes++
	payload, stored := layout.BlockCount(st.Header.Blocks).Bytes(), int64(shape.Unit)*int64(len(s.shards))
	c.consumed.Payload += payload
	c.consumed.Stored += stored
	c.noteCut(s, payload, stored)
	c.enter(now, st, s, shape)
}

// enter appends a new stripe to the log, at the end of s.
func (c *Core) enter(now time.Duration, st *Stripe, s *segment, shape layout.Shape) {
	c.lastSeq = st.Seq()
	e := c.newEntry()
	e.cutAt = now
	c.log.Push(e)
	c.resolve()
	c.assign(now, e, st, s, shape)
	c.do(Action{Kind: Cut, Stripe: st, Shards: e.parts})
}

// gather moves as much of what is pending into st as s has room for.
func (c *Core) gather(s *segment, st *Stripe) {
	h, room := st.Header, s.room()
	limit := int(fullStripe(s.pub.Geometry)) + maxDiscardsInStripe
	for c.pending.Len() > 0 && len(h.Ranges) < limit {
		p := c.pending.At(0)
		if p.r.Kind == stripe.Write && layout.BlockCount(h.Blocks) == room {
			return
		}
		n := p.r.Count
		if p.r.Kind == stripe.Write {
			n = uint32(min(layout.BlockCount(n), room-layout.BlockCount(h.Blocks)))
			st.addPiece(Piece{p.write, p.first, layout.BlockCount(n), layout.BlockCount(h.Blocks)})
			h.Blocks += n
			c.pendBlocks -= layout.BlockCount(n)
		}
		st.addRange(stripe.Range{Start: p.r.Start, Count: n, Kind: p.r.Kind})
		st.Durable = st.Durable || p.eager
		c.consume(p, n)
	}
}

// consume takes n blocks off the first pending part.
func (c *Core) consume(p *part, n uint32) {
	c.begun = true
	p.r.Start += layout.BlockNumber(n)
	p.r.Count -= n
	p.first += layout.BlockCount(n)
	if p.r.Count > 0 {
		return
	}
	if p.last {
		c.cutWhole(*p, c.lastSeq+1, nil)
	}
	c.pending.Pop()
}

// addRange appends a range, or lengthens the last one that it continues.
func (s *Stripe) addRange(r stripe.Range) {
	h := s.Header
	if n := len(h.Ranges); n > 0 {
		l := &h.Ranges[n-1]
		if l.Kind == r.Kind && l.Start+layout.BlockNumber(l.Count) == r.Start && uint64(l.Count)+uint64(r.Count) < 1<<32 {
			l.Count += r.Count
			return
		}
	}
	h.Ranges = append(h.Ranges, r)
}

// addPiece appends a piece, or lengthens the last one that it continues.
func (s *Stripe) addPiece(p Piece) {
	if n := len(s.Pieces); n > 0 {
		l := &s.Pieces[n-1]
		if l.Write == p.Write && l.First+l.Blocks == p.First && l.At+l.Blocks == p.At {
			l.Blocks += p.Blocks
			return
		}
	}
	s.Pieces = append(s.Pieces, p)
}
