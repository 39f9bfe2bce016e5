package clean

import (
	"cmp"
	"slices"

	"strake/client/internal/extent"
	"strake/internal/layout"
)

// Order judges whether a volume's blocks are stored in logical order, one window at a time.
//
// A run is a sequence of extents of one segment that ascend both in the segment and in the volume, and lie
// no farther apart in the segment than in the volume. A sequential read gets a run with few device reads.
// What survives of a large write is one run, however many holes it has.
type Order struct {
	Window layout.BlockCount // blocks that are judged, and rewritten, together
	// Pack also counts the blocks of small stripes as scattered. Reading one whole stripe takes k device reads.
	Pack bool
	// Demanded says that the blocks are being read, so that fewer scattered ones are worth the rewriting.
	Demanded bool
	shortRun layout.BlockCount // blocks in shorter runs are scattered
	k        int64
}

// NewOrder returns the Order whose window is one stripe of the given rows.
func NewOrder(g layout.Geometry, rows layout.BlockCount) Order {
	return Order{Window: layout.BlockCount(g.K) * rows, shortRun: rows / 4, k: int64(g.K)}
}

// Poor reports whether the extents of one window are worth rewriting: at least half of their blocks are
// scattered, or a quarter if they are Demanded, and the scattered blocks would not fit in two short runs. Two are
// allowed because a rewritten window may span two segments.
func (o Order) Poor(window []extent.Extent) bool {
	list := slices.Clone(window)
	slices.SortFunc(list, func(a, b extent.Extent) int {
		return cmp.Or(cmp.Compare(a.Place.Segment, b.Place.Segment), cmp.Compare(o.position(a), o.position(b)))
	})
	var all, scattered, run layout.BlockCount
	for i, e := range list {
		all += e.Count
		if o.Pack && e.Place.Shape.UnitBlocks() < o.shortRun/2 {
			scattered += e.Count
		} else {
			run += e.Count
		}
		if i+1 < len(list) && o.continues(e, list[i+1]) {
			continue
		}
		if run < o.shortRun {
			scattered += run
		}
		run = 0
	}
	return o.CanBePoor(scattered) && (2*scattered >= all || o.Demanded && 4*scattered >= all)
}

// CanBePoor reports whether so many blocks are enough for Poor.
func (o Order) CanBePoor(blocks layout.BlockCount) bool { return blocks > 0 && blocks >= 2*o.shortRun }

// position counts the data blocks of a segment before an extent, padding included.
func (o Order) position(e extent.Extent) int64 {
	return int64(e.Place.Offset/layout.BlockSize)*o.k + int64(e.Place.Index)
}

// continues reports whether next, which lies after e, belongs to e's run. A stripe has less
// than k blocks of padding.
func (o Order) continues(e, next extent.Extent) bool {
	return next.Place.Segment == e.Place.Segment && next.Start > e.Start &&
		o.position(next)-o.position(e) < int64(next.Start-e.Start)+o.k
}
