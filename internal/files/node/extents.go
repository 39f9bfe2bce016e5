package node

import (
	"slices"
	"sort"
)

// extent maps blocks of a file to a data volume.
type extent struct {
	block, count, volume, address uint64
	dirty                         bool // it is not committed
}

func (e extent) end() uint64 { return e.block + e.count }

// clip returns the part of e within a range of the file that it overlaps.
func (e extent) clip(from, to uint64) extent {
	from, to = max(from, e.block), min(to, e.end())
	return extent{from, to - from, e.volume, e.address + from - e.block, e.dirty}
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
	var room [3]extent
	with := room[:0]
	if first < end && list[first].block < from {
		with = append(with, list[first].clip(0, from))
	} else if first > 0 && e.count > 0 && continues(list[first-1], e) {
		first--
		e.block, e.address, e.count = list[first].block, list[first].address, list[first].count+e.count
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

func continues(a, b extent) bool {
	return a.dirty && b.dirty && a.end() == b.block && a.volume == b.volume && a.address+a.count == b.address
}
