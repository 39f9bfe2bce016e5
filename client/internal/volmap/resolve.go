package volmap

import (
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/reader"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/stripe"
)

// Resolve fills a plan with where the blocks of a range are: zeros, copies from writes that
// are not flushed, and pieces on the chunk servers. The caller releases the copies' buffers.
func (m *Map) Resolve(ctx context.Context, p *reader.Plan, whole layout.Range) error {
	for {
		p.Reset()
		m.mu.Lock()
		if err := m.err; err != nil {
			m.mu.Unlock()
			return err
		}
		var need []extent.PageRef
		p.Extents, need = m.tree.Lookup(whole, p.Extents)
		if need == nil {
			m.plan(p, whole)
			m.evict()
			m.mu.Unlock()
			return nil
		}
		m.mu.Unlock()
		if err := m.LoadPages(ctx, need); err != nil {
			return err
		}
	}
}

// plan assigns each block its source: the overlay if that holds the block, and otherwise the plan's extents.
func (m *Map) plan(p *reader.Plan, whole layout.Range) {
	m.planOverlay(p, whole)
	for _, e := range p.Extents {
		for i := layout.BlockCount(0); i < e.Count; {
			n, covered := p.Run(e.Start+layout.BlockNumber(i)-whole.Start, e.Count-i)
			if !covered {
				m.planExtent(p, whole, e.Part(i, n))
			}
			i += n
		}
	}
}

// planOverlay takes each block from the newest write in the overlay that holds it.
func (m *Map) planOverlay(p *reader.Plan, whole layout.Range) {
	m.overlay.each(whole, func(w *Payload, part layout.Range) {
		if len(p.Covered) == 0 {
			p.Covered = append(p.Covered, make([]bool, whole.Count)...)
		}
		for part.Count > 0 {
			n, covered := p.Run(part.Start-whole.Start, part.Count)
			run := layout.Range{Start: part.Start, Count: n}
			part.Start, part.Count = run.End(), part.Count-n
			if covered {
				continue
			}
			for i := range int(n) {
				p.Covered[int(run.Start-whole.Start)+i] = true
			}
			if w.Range.Kind != stripe.Write {
				p.Zeros = append(p.Zeros, run)
				continue
			}
			data := w.Blocks(layout.BlockCount(run.Start-w.Range.Start), n)
			p.Copies = append(p.Copies, reader.Copy{Data: data, At: offsetIn(whole, run.Start), Buf: w.Buf.Retain()})
		}
	})
}

// planExtent takes an extent from memory if its stripe is not flushed.
func (m *Map) planExtent(p *reader.Plan, whole layout.Range, e extent.Extent) {
	if e.Zero {
		p.Zeros = append(p.Zeros, e.Range)
		return
	}
	at := offsetIn(whole, e.Start)
	s := m.stripes.places[placeKey{e.Place.Segment, e.Place.Offset}]
	if s == nil {
		if plantedbug.Is(plantedbug.WrongExtent) && e.Place.Index > 0 {
			e.Place.Index--
		}
		p.Pieces = append(p.Pieces, reader.Piece{Extent: e, At: at})
		return
	}
	begin, end := layout.BlockCount(e.Place.Index), layout.BlockCount(e.Place.Index)+e.Count
	for _, piece := range s.Pieces {
		if lo, hi := max(begin, piece.At), min(end, piece.At+piece.Blocks); lo < hi {
			w := m.payloads[piece.Write]
			data := w.Blocks(piece.First+lo-piece.At, hi-lo)
			p.Copies = append(p.Copies, reader.Copy{Data: data, At: at + int((lo - begin).Bytes()), Buf: w.Buf.Retain()})
		}
	}
}

// offsetIn returns the byte offset of a block within a range.
func offsetIn(r layout.Range, b layout.BlockNumber) int {
	return int(layout.BlockCount(b - r.Start).Bytes())
}

// Lookup returns the extents that the tree has for a range. It ignores the overlay.
func (m *Map) Lookup(ctx context.Context, r layout.Range) (list []extent.Extent, err error) {
	err = m.withPages(ctx, func() (need []extent.PageRef) {
		list, need = m.tree.Lookup(r, nil)
		if need == nil {
			m.evict()
		}
		return need
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// maxScratch bounds the extents for which Missing keeps memory.
const maxScratch = 64

// Missing returns the pages that a Lookup of r would load next.
func (m *Map) Missing(r layout.Range) []extent.PageRef {
	m.mu.Lock()
	defer m.mu.Unlock()
	extents, need := m.tree.Lookup(r, m.scratch[:0])
	if cap(extents) <= maxScratch {
		m.scratch = extents
	}
	return need
}

// preloadRounds limits Preload, which loads one level of the tree in each round. Under
// memory pressure, pages can be evicted as fast as it loads them.
const preloadRounds = 4

// Preload loads the pages that ascending ranges need, each level of the tree concurrently.
// It ignores errors: Resolve later loads what is still missing, or reports the failure.
func (m *Map) Preload(ctx context.Context, ranges []layout.Range) {
	var extents []extent.Extent
	for range preloadRounds {
		var all, need []extent.PageRef
		for _, r := range ranges {
			m.mu.Lock()
			extents, need = m.tree.Lookup(r, extents[:0])
			m.mu.Unlock()
			all = append(all, need...)
		}
		if len(all) == 0 || m.LoadPages(ctx, slices.Compact(all)) != nil {
			return
		}
	}
}
