package client

import (
	"context"

	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
)

// shardAddressBits is the part of Location.Address that holds the offset in a shard.
const shardAddressBits = 48

// Location says where a cell stores Length bytes at Offset of a snapshot.
type Location struct {
	Offset, Length int64
	// Segment and Address identify the first byte, and the remaining bytes have consecutive addresses.
	// Within a cell, an address is never reused for other data. Snapshots and clones that share data have
	// the same addresses for it.
	Segment uint64
	Address int64
}

// Locate appends the locations of n bytes at off of a snapshot to into, in order. Bytes that have no
// location read as zeros. It exists for caches, and reads only the extent map.
//
// Errors: ErrInvalidArgument unless the handle is a snapshot's, ErrOutOfRange, ErrClosed,
// and those of ReadAtContext.
func (v *Volume) Locate(ctx context.Context, off, n int64, into []Location) ([]Location, error) {
	switch size := v.Size(); {
	case v.h.Snapshot == nil && !v.h.Reader.Dense: // a Dense volume's blocks are written only once
		return into, errs.New(errs.InvalidArgument, "locate data of "+v.Name(), "only a snapshot's data stays in place")
	case v.h.Closed():
		return into, errs.New(errs.Closed, "locate data of "+v.Name(), "the snapshot is closed")
	case off < 0 || n < 0 || n > size-off:
		return into, errs.New(errs.OutOfRange, "locate data of "+v.Name(), "%d bytes at %d are outside its %d bytes", n, off, size)
	case n == 0:
		return into, nil
	}
	first := off / layout.BlockSize
	var extents []extent.Extent
	err := v.cell.session.RideOut(ctx, "read", v.h.Name, func() (err error) {
		extents, err = v.h.Map.Lookup(ctx, layout.Range{Start: layout.BlockNumber(first), Count: layout.Blocks(off+n) - layout.BlockCount(first)})
		return err
	})
	if err != nil {
		return into, errs.Wrap(err, "locate data of %s", v.Name())
	}
	for _, e := range extents {
		for i := layout.BlockCount(0); !e.Zero && i < e.Count; {
			shard, block := e.Place.Shape.Locate(layout.BlockCount(e.Place.Index) + i)
			run := min(e.Count-i, e.Place.Shape.UnitBlocks()-block)
			start := int64(e.Start)*layout.BlockSize + i.Bytes()
			from, to := max(start, off), min(start+run.Bytes(), off+n)
			address := int64(shard)<<shardAddressBits + int64(e.Place.Offset) + block.Bytes() + from - start
			into = append(into, Location{from, to - from, uint64(e.Place.Segment), address})
			i += run
		}
	}
	return into, nil
}
