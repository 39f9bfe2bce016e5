package write

import (
	"time"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// gatherPages moves as many pending pages into st as one stripe takes, none
// across two units. Units are as small as that allows; a short stripe has fewer
// of them, so the shape is not always the one that ShapeFor gives.
func (c *Core) gatherPages(s *segment, st *Stripe) layout.Shape {
	k := layout.BlockCount(s.pub.Geometry.K)
	unit := c.pageUnit(k, s.rows())
	h := st.Header
	h.Flags |= stripe.MapPage
	units := layout.BlockCount(0)
	for end := layout.BlockCount(0); c.pending.Len() > 0; {
		p := c.pending.At(0)
		n := layout.BlockCount(p.r.Count)
		at := pageAt(end, n, unit)
		if n > unit || at+n > k*unit {
			break
		}
		st.Pieces = append(st.Pieces, Piece{p.write, 0, n, at})
		end = at + n
		h.Blocks, units = uint32(end), (end+unit-1)/unit
		c.pendBlocks -= n
		c.cutWhole(*p, h.Seq, nil)
		c.pending.Pop()
	}
	c.held += layout.BlockCount(h.Blocks).Bytes() - st.payload().Bytes()
	return pageShape(h.Seq, k, units, unit)
}

// payload counts the blocks of the pieces: less than Header.Blocks where pages
// leave gaps.
func (s *Stripe) payload() (n layout.BlockCount) {
	for _, p := range s.Pieces {
		n += p.Blocks
	}
	return n
}

// pageAt is where a page of n blocks goes when the one before ends at end.
func pageAt(end, n, unit layout.BlockCount) layout.BlockCount {
	if left := unit - end%unit; n > left {
		return end + left
	}
	return end
}

// pageUnit is the smallest unit (nearly: it grows by eighths) that holds all
// pending pages, at most rows.
func (c *Core) pageUnit(k, rows layout.BlockCount) layout.BlockCount {
	unit := (min(c.pendBlocks, k*rows) + k - 1) / k
	for i := 0; i < c.pending.Len() && i < int(k*rows); i++ {
		unit = max(unit, min(rows, layout.BlockCount(c.pending.At(i).r.Count)))
	}
	for ; unit < rows; unit += max(1, unit/8) {
		if c.packs(k, unit) {
			return unit
		}
	}
	return rows
}

// packs tells whether all pending pages fit in k units.
func (c *Core) packs(k, unit layout.BlockCount) bool {
	end := layout.BlockCount(0)
	for i := 0; i < c.pending.Len(); i++ {
		n := layout.BlockCount(c.pending.At(i).r.Count)
		if end = pageAt(end, n, unit) + n; n > unit || end > k*unit {
			return false
		}
	}
	return true
}

// pageShape takes the given number of data shards, from one that rotates on.
func pageShape(seq layout.Seq, k, units, unit layout.BlockCount) layout.Shape {
	var data layout.Mask
	for i := layout.BlockCount(0); i < units; i++ {
		data = data.With(layout.ShardIndex((layout.BlockCount(seq) + i) % k))
	}
	return layout.Shape{Unit: uint32(unit * layout.BlockSize), Data: data}
}

// rows is how many rows one stripe can still take.
func (s *segment) rows() layout.BlockCount {
	return min(layout.BlockCount(s.pub.Length-s.end)/layout.BlockSize, blocksPerUnit)
}

// forPage closes map segments that the next page doesn't fit in, and opens
// one that it does.
func (c *Core) forPage(now time.Duration) *segment {
	page := layout.BlockCount(c.pending.At(0).r.Count)
	for len(c.open) > 0 {
		if c.open[0].rows() >= page {
			return c.open[0]
		}
		c.close(c.open[0], full)
	}
	for _, s := range c.spares { // a whole unit of the page's size
		if s.healthy(now) && s.rows() >= page {
			return c.openSpare(now, page*layout.BlockCount(s.pub.Geometry.K), c.lastSeq+1, 0)
		}
	}
	c.need, c.needLength = true, layout.ShardOffset(page.Bytes())
	return nil
}

// Ready tells whether pages of so many blocks in all, padding included, would
// be cut at once by Place. When not, it asks for a segment; call it again after
// each event. It is also true when Place would refuse: that says why.
func (w *MapWriter) Ready(now time.Duration, blocks layout.BlockCount) bool {
	c := w.c
	if c.err != nil || w.state != mapPlacing {
		return true
	}
	if c.pending.Len() > 0 {
		return false
	}
	var room layout.BlockCount
	for _, s := range c.open {
		room += s.freeBlocks()
	}
	for _, s := range c.spares {
		if s.healthy(now) {
			room += s.freeBlocks()
		}
	}
	if room >= blocks {
		return true
	}
	c.need, c.needLength = true, 0
	c.allocate(now)
	return false
}

// left is how many blocks the rows that are not taken hold.
func (s *segment) freeBlocks() layout.BlockCount {
	return layout.BlockCount(s.pub.Length-s.end) / layout.BlockSize * layout.BlockCount(s.pub.Geometry.K)
}
