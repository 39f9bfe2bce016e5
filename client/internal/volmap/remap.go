package volmap

import (
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
)

// rewriteStep is about how many bytes of pages Rewrite builds before it passes them to the store.
const rewriteStep = 1 << 20

// Move says that the blocks of an extent have a durable copy at another place.
type Move struct {
	From extent.Extent
	To   extent.Place
}

// Reverse returns the move that undoes mv.
func (mv Move) Reverse() Move {
	return Move{From: extent.Extent{Range: mv.From.Range, Place: mv.To}, To: mv.From.Place}
}

// Current calls visit, with the lock held, for each part of the extents that the map still has at the
// extent's place. i is the extent's index.
func (m *Map) Current(ctx context.Context, n int, at func(i int) extent.Extent, visit func(i int, part extent.Extent)) error {
	var parts []extent.Extent
	for i, loads := 0, 0; i < n; {
		var need []extent.PageRef
		m.mu.Lock()
		for end := min(i+extentStep, n); i < end && len(need) == 0; {
			parts, need = m.tree.Current(at(i), parts[:0])
			if len(need) == 0 {
				for _, part := range parts {
					visit(i, part)
				}
				i, loads = i+1, 0
			}
		}
		if len(need) == 0 {
			m.evict()
		}
		m.mu.Unlock()
		loads++
		if loads > PageTries {
			return errMapMemory()
		}
		if err := m.LoadPages(ctx, need); err != nil {
			return err
		}
	}
	return nil
}

// Remap points the map at the copies of those blocks that it still has at their old place, and
// returns the segments of these copies, even after an error. The change becomes durable only with the next
// root.
func (m *Map) Remap(ctx context.Context, moves []Move) (into map[layout.SegmentID]bool, err error) {
	into = map[layout.SegmentID]bool{}
	return into, m.Current(ctx, len(moves), func(i int) extent.Extent { return moves[i].From }, func(i int, part extent.Extent) {
		m.remap(moves[i], part)
		into[moves[i].To.Segment] = true
	})
}

func (m *Map) remap(mv Move, part extent.Extent) {
	part.Place = mv.To
	part.Place.Index += uint32(part.Start - mv.From.Start)
	m.tree.Remap(part)
}

// Unmap undoes a Remap that no root has recorded, and forgets the copies' segments. It needs
// no page, so it cannot fail.
func (m *Map) Unmap(moves []Move, copies []layout.SegmentID) {
	var parts []extent.Extent
	for step := range slices.Chunk(moves, extentStep) {
		m.mu.Lock()
		for _, mv := range step {
			back := mv.Reverse()
			parts = m.tree.Remapped(back.From, parts[:0])
			for _, part := range parts {
				m.remap(back, part)
			}
		}
		m.mu.Unlock()
	}
	m.Forget(copies...)
}

// Segments returns the data and map segments that the map refers to. Unless the map is settled,
// they may include some that it no longer refers to.
func (m *Map) Segments(ctx context.Context) (ids []layout.SegmentID, err error) {
	data, err := m.DataSegments(ctx)
	if err != nil {
		return nil, err
	}
	pages, err := m.MapSegments(ctx)
	for _, s := range slices.Concat(data, pages) {
		if s.Blocks > 0 {
			ids = append(ids, s.Segment)
		}
	}
	return ids, err
}

// PageStore stores the pages of a map that is rewritten.
type PageStore interface {
	// Place assigns places to pages; see extent.Placer. It leaves refs empty if it fails.
	Place(blocks []uint32, refs []extent.PageRef)
	// Write stores the pages that were placed since the last call, or returns why Place failed.
	Write(pages []extent.PageWrite) error
}

// Rewrite writes a snapshot's map, without the pages that it has in the released segments, and
// returns its root. It fails if the map still has blocks in one of them. Place may block, so the
// Map must have one user and a Budget of its own. The Map must not be used afterwards.
func (m *Map) Rewrite(ctx context.Context, released []layout.SegmentID, store PageStore) (extent.Root, error) {
	pages, err := m.MapSegments(ctx)
	if err != nil {
		return nil, err
	}
	m.tree.Vacate(released...)
	m.tree.Vacate(clean.Surplus(pages, extent.MaxMapSegments/2)...)
	m.tree.Forget(released...)
	c, err := m.tree.Freeze()
	for err == nil && !c.Done() {
		built, need, buildErr := c.Next(rewriteStep, store.Place)
		if err = store.Write(built); err == nil {
			err = buildErr
		}
		if err == nil {
			m.evict()
			err = m.LoadPages(ctx, need)
		}
	}
	if err != nil {
		return nil, err
	}
	m.tree.Committed(c)
	return c.Root(), m.CheckReleased(ctx, released)
}

// CheckReleased fails if the map has a block or a page in one of the segments.
func (m *Map) CheckReleased(ctx context.Context, released []layout.SegmentID) error {
	ids, err := m.Segments(ctx)
	for _, id := range ids {
		if slices.Contains(released, id) {
			return errs.New(errs.Busy, "", "the map still refers to segment %d", id)
		}
	}
	return err
}
