package volmap

import (
	"context"
	"iter"
	"slices"
	"sort"

	"strake/client/internal/extent"
	"strake/client/internal/reader"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// The map is scanned in windows, so that its mutex is held only briefly. A window doubles
// while it finds few extents, which makes large holes cheap.
const (
	firstWindow   layout.BlockCount = 1 << 14 // 64 MiB
	largestWindow layout.BlockCount = 1 << 24 // 64 GiB
	fewExtents                      = 1 << 10
)

// staleRetries is how often a scan refreshes the map because a page's segment was freed.
const staleRetries = 3

// Allocated lists the blocks of a range that hold data, in ascending order, with neighbours
// merged. Pending writes count. An error ends the sequence.
func (m *Map) Allocated(ctx context.Context, whole layout.Range) iter.Seq2[layout.Range, error] {
	return func(yield func(layout.Range, error) bool) {
		var run layout.Range // not yielded yet, because the next range may continue it
		for at, window := whole.Start, firstWindow; at < whole.End(); {
			r := layout.Range{Start: at, Count: min(window, layout.BlockCount(whole.End()-at))}
			found, err := m.allocatedIn(ctx, r)
			if err != nil {
				yield(layout.Range{}, err)
				return
			}
			for _, f := range found {
				switch {
				case run.Count > 0 && run.End() == f.Start:
					run.Count += f.Count
				case run.Count > 0 && !yield(run, nil):
					return
				default:
					run = f
				}
			}
			at, window = r.End(), min(2*window, largestWindow)
			if len(found) > fewExtents {
				window = firstWindow
			}
		}
		if run.Count > 0 {
			yield(run, nil)
		}
	}
}

// allocatedIn returns the blocks of one window that hold data, loading pages as needed.
func (m *Map) allocatedIn(ctx context.Context, r layout.Range) ([]layout.Range, error) {
	for refreshes := 0; ctx.Err() == nil; {
		found, need, err := m.lookupAllocated(r)
		if need == nil {
			return found, err
		}
		err = m.LoadPages(ctx, need)
		if reader.Freed(err) && refreshes < staleRetries { // the page belongs to a map that was replaced
			refreshes++
			err = m.Reload(ctx, err)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// lookupAllocated returns the blocks of r that hold data, or the pages to load first.
func (m *Map) lookupAllocated(r layout.Range) (found []layout.Range, need []extent.PageRef, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.closed.Load():
		return nil, nil, errClosed("")
	case m.err != nil:
		return nil, nil, m.err
	}
	extents, need := m.tree.Lookup(r, nil)
	if need != nil {
		return nil, need, nil
	}
	m.evict()
	for _, e := range extents {
		if !e.Zero {
			found = append(found, e.Range)
		}
	}
	m.overlay.each(r, func(p *Payload, part layout.Range) {
		if p.Range.Kind == stripe.Write {
			found = addRange(found, part)
		}
	})
	return found, nil, nil
}

// addRange adds r to a sorted list of disjoint ranges.
func addRange(list []layout.Range, r layout.Range) []layout.Range {
	first := sort.Search(len(list), func(i int) bool { return list[i].End() >= r.Start })
	last := sort.Search(len(list), func(i int) bool { return list[i].Start > r.End() })
	if first < last {
		start, end := min(r.Start, list[first].Start), max(r.End(), list[last-1].End())
		r = layout.Range{Start: start, Count: layout.BlockCount(end - start)}
	}
	return slices.Replace(list, first, last, r)
}
