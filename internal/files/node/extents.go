package node

import (
	"slices"
	"sort"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// extent maps blocks of a file to a data volume.
type extent struct {
	block   uint64 // the first in the file
	count   uint64
	volume  files.VolumeNumber
	address files.Address
	dirty   bool // it is not committed
}

func extentOf(e *filespb.Extent) extent {
	return extent{block: e.Block, count: e.Count, volume: files.VolumeNumber(e.Volume), address: files.Address(e.Address)}
}

func (e extent) message() *filespb.Extent {
	return &filespb.Extent{Block: e.block, Count: e.count, Volume: uint64(e.volume), Address: uint64(e.address)}
}

// end returns the block of the file after the extent.
func (e extent) end() uint64 { return e.block + e.count }

func (e extent) bytes() int64 { return int64(e.count * files.BlockSize) }

// clip returns the part of e within a range of the file that it overlaps.
func (e extent) clip(from, to uint64) extent {
	from, to = max(from, e.block), min(to, e.end())
	return extent{from, to - from, e.volume, e.address.Plus(from - e.block), e.dirty}
}

// extents is sorted, and has no overlaps.
type extents []extent

// overlapping returns the indexes of the extents that have blocks in a range.
func (x extents) overlapping(from, to uint64) (first, end int) {
	first = sort.Search(len(x), func(i int) bool { return x[i].end() > from })
	return first, first + sort.Search(len(x)-first, func(i int) bool { return x[first+i].block >= to })
}

// within returns the parts of the extents in a range.
func (x extents) within(from, to uint64) extents {
	first, end := x.overlapping(from, to)
	parts := slices.Clone(x[first:end])
	for i := range parts {
		parts[i] = parts[i].clip(from, to)
	}
	return parts
}

// replace unmaps a range, maps it to e if that is not empty, and returns what was there.
func (x *extents) replace(from, to uint64, e extent) (old extents) {
	list := *x
	old = list.within(from, to)
	first, end := list.overlapping(from, to)
	// The overlapping extents give way to at most three: what is left of the first, e, and what is left of the last.
	var room [3]extent
	with := room[:0]
	if first < end && list[first].block < from {
		with = append(with, list[first].clip(0, from))
	} else if first > 0 && e.count > 0 && continues(list[first-1], e) {
		first--
		e.block, e.address = list[first].block, list[first].address
		e.count += list[first].count
	}
	if e.count > 0 {
		with = append(with, e)
	}
	if len(old) > 0 && list[end-1].end() > to {
		with = append(with, list[end-1].clip(to, list[end-1].end()))
	}
	*x = slices.Replace(list, first, end, with...)
	return old
}

// blocks returns how many blocks are mapped.
func (x extents) blocks() (sum uint64) {
	for _, e := range x {
		sum += e.count
	}
	return sum
}

// changedIn returns what x has in the ranges in which other extents differ. A hole becomes an extent of the volume 0.
func (x extents) changedIn(other extents) (changed extents) {
	for block := uint64(0); len(x) > 0 || len(other) > 0; {
		old, next := x.runAt(block), other.runAt(block)
		end := min(old.end(), next.end())
		same := old.volume == next.volume && (old.volume == 0 || old.address == next.address)
		if !same {
			changed = append(changed, old.clip(block, end))
		}
		block = end
		x, other = x.after(block), other.after(block)
	}
	return changed
}

// runAt returns the rest of the first extent from a block on, or the hole before it. That extent must end after the block.
func (x extents) runAt(block uint64) extent {
	switch {
	case len(x) == 0:
		return extent{block: block, count: keepAll - block}
	case x[0].block > block:
		return extent{block: block, count: x[0].block - block}
	}
	return x[0].clip(block, keepAll)
}

// after leaves out the first extent if it ends at a block.
func (x extents) after(block uint64) extents {
	if len(x) > 0 && x[0].end() <= block {
		return x[1:]
	}
	return x
}

// continues reports whether two extents can be committed as one. That keeps a file that is written in order in few.
func continues(a, b extent) bool {
	return a.dirty && b.dirty && a.end() == b.block && a.volume == b.volume && a.address.Plus(a.count) == b.address
}
