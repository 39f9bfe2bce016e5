package client

import (
	"context"
	"iter"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Extents is Volume.Extents for what is left of a volume. Where the map cannot be read,
// the range counts as allocated, so that Read reports it as unreadable. Neighbouring
// extents may not be merged.
func (s *Salvage) Extents(ctx context.Context, off, n int64) iter.Seq2[Extent, error] {
	return func(yield func(Extent, error) bool) {
		if off < 0 || n < 0 || off > s.Size()-n {
			yield(Extent{}, errs.New(errs.OutOfRange, "salvage "+s.v.name, "%d bytes at %d are outside the volume's %d bytes", n, off, s.Size()))
			return
		}
		sv := sieve{v: s.v}
		for at, end := off, off+n; at < end; {
			first := layout.BlockNumber(at / layout.BlockSize)
			r := layout.Range{Start: first, Count: min(salvageWindow, layout.Blocks(end)-layout.BlockCount(first))}
			next := min(end, int64(r.End())*layout.BlockSize)
			found, err := sv.allocated(ctx, r)
			if err != nil {
				yield(Extent{}, errs.Wrap(err, "list the extents of %s", s.v.name))
				return
			}
			for _, f := range found {
				from, to := max(at, int64(f.Start)*layout.BlockSize), min(next, int64(f.End())*layout.BlockSize)
				if !yield(Extent{from, to - from}, nil) {
					return
				}
			}
			at = next
		}
	}
}

// salvageWindow is how many blocks (1 GiB) are looked up at a time.
const salvageWindow layout.BlockCount = 1 << 18

// allocated returns the blocks of r that hold data, or all of r if its map is unreadable.
func (s *sieve) allocated(ctx context.Context, r layout.Range) (found []layout.Range, err error) {
	list, err := s.extents(ctx, r)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if beyondParity(err) {
		return []layout.Range{r}, nil
	}
	for _, e := range list {
		if !e.Zero {
			found = append(found, e.Range)
		}
	}
	return found, err
}
