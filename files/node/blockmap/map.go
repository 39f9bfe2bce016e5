package blockmap

import (
	"math"
	"slices"
	"sort"

	"strake/files"
	"strake/proto/filespb"
)

// PastEnd is past the last block of any file.
const PastEnd = math.MaxUint64

// Extent maps blocks of a file to a data volume. A suspended node stores it, so its fields are part of a
// stored format.
type Extent struct {
	Block   uint64 // its first block in the file
	Count   uint64
	Volume  files.VolumeNumber
	Address files.Address
	Dirty   bool // it is not committed
}

// Of converts a committed extent.
func Of(e *filespb.Extent) Extent {
	return Extent{Block: e.Block, Count: e.Count, Volume: files.VolumeNumber(e.Volume), Address: files.Address(e.Address)}
}

// Message is the inverse of Of.
func (e Extent) Message() *filespb.Extent {
	return &filespb.Extent{Block: e.Block, Count: e.Count, Volume: uint64(e.Volume), Address: uint64(e.Address)}
}

// End returns the block of the file after the extent.
func (e Extent) End() uint64 { return e.Block + e.Count }

// Bytes returns its length.
func (e Extent) Bytes() int64 { return int64(e.Count * files.BlockSize) }

// Clip returns the part of e within a range of the file. The range must overlap e.
func (e Extent) Clip(from, to uint64) Extent {
	from, to = max(from, e.Block), min(to, e.End())
	return Extent{from, to - from, e.Volume, e.Address.Plus(from - e.Block), e.Dirty}
}

// Map is sorted, and has no overlaps.
type Map []Extent

// Overlapping returns the indexes of the extents that have blocks in a range.
func (x Map) Overlapping(from, to uint64) (first, end int) {
	first = sort.Search(len(x), func(i int) bool { return x[i].End() > from })
	return first, first + sort.Search(len(x)-first, func(i int) bool { return x[first+i].Block >= to })
}

// Within returns the parts of the extents in a range.
func (x Map) Within(from, to uint64) Map {
	first, end := x.Overlapping(from, to)
	parts := slices.Clone(x[first:end])
	for i := range parts {
		parts[i] = parts[i].Clip(from, to)
	}
	return parts
}

// Replace unmaps a range, maps it to e unless e is empty, and returns what was there.
func (x *Map) Replace(from, to uint64, e Extent) (old Map) {
	list := *x
	old = list.Within(from, to)
	first, end := list.Overlapping(from, to)
	// The overlapping extents are replaced by at most three: what is left of the first, e, and what is left
	// of the last.
	var room [3]Extent
	with := room[:0]
	if first < end && list[first].Block < from {
		with = append(with, list[first].Clip(0, from))
	} else if first > 0 && e.Count > 0 && continues(list[first-1], e) {
		first--
		e.Block, e.Address = list[first].Block, list[first].Address
		e.Count += list[first].Count
	}
	if e.Count > 0 {
		with = append(with, e)
	}
	if len(old) > 0 && list[end-1].End() > to {
		with = append(with, list[end-1].Clip(to, list[end-1].End()))
	}
	*x = slices.Replace(list, first, end, with...)
	return old
}

// Blocks returns how many blocks are mapped.
func (x Map) Blocks() (sum uint64) {
	for _, e := range x {
		sum += e.Count
	}
	return sum
}

// ChangedIn returns the extents of x in the ranges where x and other differ. A hole is returned as an
// extent of volume 0.
func (x Map) ChangedIn(other Map) (changed Map) {
	for block := uint64(0); len(x) > 0 || len(other) > 0; {
		old, next := x.runAt(block), other.runAt(block)
		end := min(old.End(), next.End())
		same := old.Volume == next.Volume && (old.Volume == 0 || old.Address == next.Address)
		if !same {
			changed = append(changed, old.Clip(block, end))
		}
		block = end
		x, other = x.after(block), other.after(block)
	}
	return changed
}

// runAt returns the rest of the first extent from a block on, or the hole before it. That extent must end after the block.
func (x Map) runAt(block uint64) Extent {
	switch {
	case len(x) == 0:
		return Extent{Block: block, Count: PastEnd - block}
	case x[0].Block > block:
		return Extent{Block: block, Count: x[0].Block - block}
	}
	return x[0].Clip(block, PastEnd)
}

// after returns x without its first extent, if that extent ends at or before block.
func (x Map) after(block uint64) Map {
	if len(x) > 0 && x[0].End() <= block {
		return x[1:]
	}
	return x
}

// continues reports whether two extents can be committed as one. Merging them leaves a sequentially written
// file with few extents.
func continues(a, b Extent) bool {
	return a.Dirty && b.Dirty && a.End() == b.Block && a.Volume == b.Volume && a.Address.Plus(a.Count) == b.Address
}

// Bounds returns the index range of p that the extent covers, where p begins at the file offset off. The
// extent must overlap p.
func (e Extent) Bounds(p []byte, off uint64) (from, to uint64) {
	return max(e.Block*files.BlockSize, off) - off, min(e.End()*files.BlockSize-off, uint64(len(p)))
}
