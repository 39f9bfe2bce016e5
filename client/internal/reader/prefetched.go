package reader

import (
	"context"
	"slices"
	"sort"
	"time"

	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/poison"
)

// nearDeadline is the time left below which a read does not wait for a prefetch.
const nearDeadline = 100 * time.Millisecond

// keptPart is a part of a read that a chunk may hold.
type keptPart struct {
	Piece
	chunk *aheadChunk
}

// serveAhead copies the prefetched parts of a read's pieces, and returns the remaining
// pieces. It waits for a prefetch in flight unless the read is urgent.
func (rd *Reader) serveAhead(ctx context.Context, r *request) ([]Piece, error) {
	a := &rd.ahead
	if len(r.pieces) == 0 || !a.hasChunks.Load() {
		return r.pieces, nil
	}
	r.kept, r.rest = r.kept[:0], r.rest[:0]
	a.claim(r, rd.isUrgent(ctx, r))
	defer func() {
		for _, k := range r.kept {
			k.chunk.buf.Release()
		}
		clear(r.kept)
		clear(r.usedUp)
		r.kept, r.usedUp = r.kept[:0], r.usedUp[:0]
	}()
	for _, k := range r.kept {
		if rd.Shared.rt.Wait(ctx, k.chunk.done) != nil {
			return nil, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "wait for read-ahead")
		}
		poison.Handoff()
		n := r.take(k)
		rd.Stats.AheadUsed.Add(n)
		rd.Stats.CopiedBytes.Add(n)
	}
	rd.reportUsedUp(ctx, r)
	return r.rest, nil
}

// isUrgent reports whether a read should not wait for a prefetch, which runs in the
// handle's class: the read is in another class, or its deadline is near.
func (rd *Reader) isUrgent(ctx context.Context, r *request) bool {
	end, ok := ctx.Deadline()
	return r.class != rd.Class() || ok && end.Sub(rd.Shared.rt.Now()) < nearDeadline
}

// fetched reports whether the prefetch has ended.
func (c *aheadChunk) fetched() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// claim splits a read's pieces into those that a chunk covers and the rest.
func (a *readAhead) claim(r *request, isUrgent bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range r.pieces {
		for p.Count > 0 {
			c, n := a.covers(p.Range)
			part := p.part(0, n)
			p = p.part(n, p.Count-n)
			if c == nil || isUrgent && !c.fetched() {
				r.rest = append(r.rest, part)
				continue
			}
			c.buf.Retain()
			r.kept = append(r.kept, keptPart{part, c})
			if c.left == 0 && !slices.Contains(r.usedUp, c) {
				r.usedUp = append(r.usedUp, c)
			}
		}
	}
	for i := len(a.chunks) - 1; i >= 0; i-- {
		if a.chunks[i].left == 0 {
			a.remove(i)
		}
	}
}

// covers returns the chunk that holds a range's first block and the number of blocks that
// it holds, or nil and the number of blocks that no chunk holds.
func (a *readAhead) covers(r layout.Range) (*aheadChunk, layout.BlockCount) {
	n := r.Count
	for _, c := range a.chunks {
		switch {
		case c.r.Start <= r.Start && r.Start < c.r.End():
			n = min(n, layout.BlockCount(c.r.End()-r.Start))
			c.left -= min(c.left, n)
			return c, n
		case r.Start < c.r.Start && c.r.Start < r.End():
			n = min(n, layout.BlockCount(c.r.Start-r.Start))
		}
	}
	return nil, n
}

// part returns n blocks of a piece, starting at block i.
func (p Piece) part(i, n layout.BlockCount) Piece {
	p.Extent, p.At = p.Extent.Part(i, n), p.At+int(i.Bytes())
	return p
}

// take copies what a chunk holds of a part, adds the rest to r.rest, and returns the bytes
// copied.
func (r *request) take(k keptPart) (n uint64) {
	p := k.Piece
	for p.Count > 0 {
		have, blocks := k.chunk.holds(p.Extent)
		part := p.part(0, blocks)
		p = p.part(blocks, p.Count-blocks)
		if have == nil {
			r.rest = append(r.rest, part)
			continue
		}
		r.dest.copyAt(have, part.At)
		n += uint64(blocks.Bytes())
	}
	return n
}

// holds returns the bytes of an extent's first n blocks if the chunk fetched them from the
// location that the extent names, or nil and the number of blocks that it lacks.
func (c *aheadChunk) holds(e extent.Extent) ([]byte, layout.BlockCount) {
	n := e.Count
	if c.err != nil {
		return nil, n
	}
	i := sort.Search(len(c.from), func(i int) bool { return c.from[i].End() > e.Start })
	if i == len(c.from) {
		return nil, n
	}
	f := &c.from[i]
	if e.Start < f.Start {
		return nil, min(n, layout.BlockCount(f.Start-e.Start))
	}
	skip := layout.BlockCount(e.Start - f.Start)
	n = min(n, f.Count-skip)
	if p := f.Place; p.Segment != e.Place.Segment || p.Offset != e.Place.Offset || layout.BlockCount(p.Index)+skip != layout.BlockCount(e.Place.Index) {
		return nil, n
	}
	return c.buf.Bytes[f.At+int(skip.Bytes()):][:n.Bytes()], n
}
