package write

import (
	"time"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// gatherPages moves as many pending pages into st as fit, with no page spanning two units. Units are as small
// as that allows, and a short stripe has fewer units, so the shape may differ from ShapeFor's.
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

// pageUnit returns roughly the smallest unit size at which k units hold all pending pages. It searches in
// steps of an eighth, and returns at most rows.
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

// packs reports whether all pending pages fit in k units.
func (c *Core) packs(k, unit layout.BlockCount) bool {
	end := layout.BlockCount(0)
	for i := 0; i < c.pending.Len(); i++ {
		n := layout.BlockCount(c.pending.At(i).r.Count)
		end = pageAt(end, n, unit) + n
		if n > unit || end > k*unit {
			return false
		}
	}
	return true
}

// pageShape returns a shape with the given number of data units. The first data shard rotates with seq.
func pageShape(seq layout.Seq, k, units, unit layout.BlockCount) layout.Shape {
	var data layout.Mask
	for i := layout.BlockCount(0); i < units; i++ {
		data = data.With(layout.ShardIndex((layout.BlockCount(seq) + i) % k))
	}
	return layout.Shape{Unit: uint32(unit * layout.BlockSize), Data: data}
}

// rows returns the largest unit, in blocks, that the segment's next stripe can have.
func (s *segment) rows() layout.BlockCount {
	return min(layout.BlockCount(s.pub.Length-s.end)/layout.BlockSize, blocksPerUnit)
}

// forPage returns a map segment that fits the next page, or nil. It closes open segments that are too full.
func (c *Core) forPage(now time.Duration) *segment {
	page := layout.BlockCount(c.pending.At(0).r.Count)
	for len(c.open) > 0 {
		if c.open[0].rows() >= page {
			return c.open[0]
		}
		c.close(c.open[0], full)
	}
	for _, s := range c.spares { // the page must fit in one unit
		if s.healthy(now) && s.rows() >= page {
			return c.openSpare(now, page*layout.BlockCount(s.pub.Geometry.K), c.lastSeq+1, 0)
		}
	}
	c.need, c.needLength = true, layout.ShardOffset(page.Bytes())
	return nil
}

// Ready reports whether the segments have room for pages of the given total size, including padding. If not,
// it requests a segment; call it again after each event. It also returns true if the writer has stopped or no
// checkpoint accepts pages, so that the caller gets the error from Place.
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

// freeBlocks returns how many payload blocks the segment's unused rows hold.
func (s *segment) freeBlocks() layout.BlockCount {
	return layout.BlockCount(s.pub.Length-s.end) / layout.BlockSize * layout.BlockCount(s.pub.Geometry.K)
}
