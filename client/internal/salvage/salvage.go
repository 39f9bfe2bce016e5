package salvage

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Map is the damaged volume's extent map.
type Map interface {
	Lookup(ctx context.Context, r layout.Range) ([]extent.Extent, error)
	// Missing returns the pages that a lookup of r would have to load first.
	Missing(r layout.Range) []extent.PageRef
}

// Placements says where segments are, and which of their shards are on servers that are down.
type Placements interface {
	Segment(ctx context.Context, id layout.SegmentID) (*session.Segment, error)
	Down(s *session.Segment) layout.Mask
}

// Source is a damaged volume.
type Source struct {
	Map    Map
	Places Placements
	// Remains locates the blocks whose map page is lost, and Newer those that were written after
	// the end of Map. Both are nil if Map is complete.
	Remains, Newer func(layout.Range) []extent.Extent
	// Fetch reads an extent into dst without waiting for servers that are down.
	Fetch func(ctx context.Context, dst []byte, e extent.Extent) error
}

// BeyondParity reports whether a read or a listing failed because too few shards remain.
func BeyondParity(err error) bool {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Corrupt, errs.NotHere, errs.StaleGeneration:
		return !session.Unlocated(err)
	}
	return false
}

// errNotTried stands for a read that is certain to fail.
var errNotTried = errs.New(errs.Unavailable, "", "too few shards remain")

// Scan reads from a Source, and remembers the map pages that it could not read. It is not
// safe for concurrent use.
type Scan struct {
	Source
	badPages []extent.PageRef
	lost     []layout.Range
}

// Read reads a range into buf, which holds zeros. It returns the unreadable blocks in
// ascending order; what buf holds for them is undefined.
func (s *Scan) Read(ctx context.Context, buf []byte, whole layout.Range) (lost []layout.Range, err error) {
	s.lost = nil
	var found []extent.Extent
	err = s.bisect(whole, func(r layout.Range) error {
		list, err := s.lookup(ctx, r)
		found = append(found, list...)
		return err
	})
	read := func(list []extent.Extent) {
		for _, e := range list {
			if err == nil && !e.Zero {
				err = s.readExtent(ctx, buf[layout.BlockCount(e.Start-whole.Start).Bytes():], e)
			}
		}
		slices.SortFunc(s.lost, func(a, b layout.Range) int { return cmp.Compare(a.Start, b.Start) })
	}
	read(append(found, s.locateLost(s.Remains)...))
	read(s.locateLost(s.Newer))
	return s.lost, cmp.Or(err, ctx.Err())
}

// locateLost returns the extents that locate finds for the lost blocks. The blocks that it finds no longer
// count as lost.
func (s *Scan) locateLost(locate func(layout.Range) []extent.Extent) (found []extent.Extent) {
	if locate == nil {
		return nil
	}
	var merged []layout.Range
	for _, r := range s.lost {
		if n := len(merged) - 1; n >= 0 && merged[n].End() == r.Start {
			merged[n].Count += r.Count
		} else {
			merged = append(merged, r)
		}
	}
	s.lost = nil
	for _, r := range merged {
		for _, e := range locate(r) {
			if e.Zero {
				s.lost = append(s.lost, e.Range)
			} else {
				found = append(found, e)
			}
		}
	}
	return found
}

// Allocated returns the blocks of r that hold data, or all of r if its map is unreadable.
func (s *Scan) Allocated(ctx context.Context, r layout.Range) (found []layout.Range, err error) {
	list, err := s.lookup(ctx, r)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if BeyondParity(err) {
		return []layout.Range{r}, nil
	}
	for _, e := range list {
		if !e.Zero {
			found = append(found, e.Range)
		}
	}
	return found, err
}

// lookup looks a range up, without asking again for a page that could not be read.
func (s *Scan) lookup(ctx context.Context, r layout.Range) ([]extent.Extent, error) {
	if slices.ContainsFunc(s.Map.Missing(r), func(p extent.PageRef) bool { return slices.Contains(s.badPages, p) }) {
		return nil, errNotTried
	}
	list, err := s.Map.Lookup(ctx, r)
	if missing := s.Map.Missing(r); BeyondParity(err) && len(missing) == 1 {
		s.badPages = append(s.badPages, missing[0])
	}
	if s.Newer == nil {
		return list, err
	}
	var filled []extent.Extent
	for _, e := range list {
		if e.Zero {
			filled = append(filled, s.Newer(e.Range)...)
		} else {
			filled = append(filled, e)
		}
	}
	return filled, err
}

// readExtent reads an extent unit by unit, because a unit on a surviving shard can be read without the
// other shards.
func (s *Scan) readExtent(ctx context.Context, dst []byte, e extent.Extent) error {
	segment, err := s.Places.Segment(ctx, e.Place.Segment)
	if err != nil {
		return err
	}
	down := s.Places.Down(segment) & (e.Place.Shape.Data | segment.Geometry.ParityMask())
	read := func(r layout.Range) error {
		skip := layout.BlockCount(r.Start - e.Start)
		part := e.Part(skip, r.Count)
		if shard, _ := e.Place.Shape.Locate(layout.BlockCount(part.Place.Index)); down.Has(shard) && down.Count() > int(segment.Geometry.M) {
			return errNotTried
		}
		return s.Fetch(ctx, dst[skip.Bytes():][:r.Count.Bytes()], part)
	}
	unit := layout.BlockCount(e.Place.Shape.Unit / layout.BlockSize)
	for i := layout.BlockCount(0); i < e.Count && err == nil; {
		n := min(e.Count-i, unit-(layout.BlockCount(e.Place.Index)+i)%unit)
		err = s.bisect(e.Part(i, n).Range, read)
		i += n
	}
	return err
}

// bisect tries a range, then the halves of a range that fails, down to single blocks.
func (s *Scan) bisect(r layout.Range, try func(layout.Range) error) error {
	if err := try(r); !BeyondParity(err) {
		return err
	}
	if r.Count == 1 {
		s.lost = append(s.lost, r)
		return nil
	}
	first := layout.Range{Start: r.Start, Count: r.Count / 2}
	if err := s.bisect(first, try); err != nil {
		return err
	}
	return s.bisect(layout.Range{Start: first.End(), Count: r.Count - first.Count}, try)
}
