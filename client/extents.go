package client

import (
	"context"
	"iter"
	"slices"
	"sort"

	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// The map is scanned in windows, so that the volume's mutex is held only briefly.
// A window doubles while it finds few extents, which makes large holes cheap.
const (
	firstWindow   layout.BlockCount = 1 << 14 // 64 MiB
	largestWindow layout.BlockCount = 1 << 24 // 64 GiB
	fewExtents                      = 1 << 10
)

// Extent is a range of a volume that holds data, in bytes.
type Extent struct {
	Offset int64 `json:"offset"`
	Length int64 `json:"length"`
}

// End is the offset of the first byte after the extent.
func (e Extent) End() int64 { return e.Offset + e.Length }

// Extents lists the allocated ranges within n bytes at off, in ascending order, with
// neighbours merged. Everything else reads as zeros: it was never written, or was
// discarded or zeroed. An allocated range may hold zeros too. Extents reads only the
// volume's map, and includes every write that was acknowledged before the call.
//
// An error ends the sequence. Errors: ErrOutOfRange, ErrClosed, and those of ReadAtContext.
func (v *Volume) Extents(ctx context.Context, off, n int64) iter.Seq2[Extent, error] {
	return func(yield func(Extent, error) bool) {
		var open Extent // not yielded yet, because the next range may continue it
		err := v.scanAllocated(ctx, off, n, func(e Extent) bool {
			if open.Length > 0 && open.End() == e.Offset {
				open.Length += e.Length
				return true
			}
			if open.Length > 0 && !yield(open, nil) {
				open = Extent{}
				return false
			}
			open = e
			return true
		})
		if err != nil {
			yield(Extent{}, errs.Wrap(err, "list the extents of %s", v.name))
		} else if open.Length > 0 {
			yield(open, nil)
		}
	}
}

// scanAllocated visits the allocated parts of a range in order until visit returns false.
func (v *Volume) scanAllocated(ctx context.Context, off, n int64, visit func(Extent) bool) error {
	if size := v.size.Load(); off < 0 || n < 0 || off > size || n > size-off {
		return errs.New(errs.OutOfRange, "", "%d bytes at %d are outside the volume's %d bytes", n, off, size)
	}
	at, end := layout.BlockNumber(off/layout.BlockSize), layout.BlockNumber(layout.Blocks(off+n))
	for window := firstWindow; at < end && n > 0; {
		r := layout.Range{Start: at, Count: min(window, layout.BlockCount(end-at))}
		found, err := v.allocated(ctx, r)
		if err != nil {
			return err
		}
		for _, f := range found {
			from, to := max(off, int64(f.Start)*layout.BlockSize), min(off+n, int64(f.End())*layout.BlockSize)
			if !visit(Extent{from, to - from}) {
				return nil
			}
		}
		if at, window = r.End(), min(2*window, largestWindow); len(found) > fewExtents {
			window = firstWindow
		}
	}
	return nil
}

// allocated returns the blocks of r that hold data, loading map pages as needed.
func (v *Volume) allocated(ctx context.Context, r layout.Range) ([]layout.Range, error) {
	for refreshes := 0; ctx.Err() == nil; {
		found, need, err := v.lookupAllocated(r)
		if need == nil {
			return found, err
		}
		err = v.loadPages(ctx, need)
		if freed(err) && refreshes < relookups { // the page belongs to a map that was replaced
			refreshes++
			err = v.Refresh(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// lookupAllocated returns the blocks of r that hold data, or the map pages to load first.
func (v *Volume) lookupAllocated(r layout.Range) (found []layout.Range, need []extent.PageRef, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.closed.Load():
		return nil, nil, errs.New(errs.Closed, "", "the volume is closed")
	case v.w != nil && v.w.ending() != nil:
		return nil, nil, v.w.ending()
	}
	extents, need := v.tree.Lookup(r, nil)
	if need != nil {
		return nil, need, nil
	}
	v.evict()
	for _, e := range extents {
		if !e.Zero {
			found = append(found, e.Range)
		}
	}
	// Reads see writes in flight before the map does, so those count as allocated.
	v.overlay.each(r, func(p *payload, part layout.Range) {
		if p.r.Kind == stripe.Write {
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
