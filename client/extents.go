package client

import (
	"context"
	"iter"

	"strake/internal/errs"
	"strake/internal/layout"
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
		fail := func(err error) { yield(Extent{}, errs.Wrap(err, "list the extents of %s", v.h.Name)) }
		if err := v.checkRange("", off, n); err != nil {
			fail(err)
			return
		}
		if n == 0 {
			return
		}
		first := off / layout.BlockSize
		blocks := layout.Range{Start: layout.BlockNumber(first), Count: layout.Blocks(off+n) - layout.BlockCount(first)}
		for r, err := range v.h.Map.Allocated(ctx, blocks) {
			if err != nil {
				fail(err)
				return
			}
			from, to := max(off, int64(r.Start)*layout.BlockSize), min(off+n, int64(r.End())*layout.BlockSize)
			if !yield(Extent{from, to - from}, nil) {
				return
			}
		}
	}
}
