package pagemerge

import (
	"slices"
	"sort"

	"strake/files"
)

// Extent says where some blocks of a file were stored. The volume 0 stands for a hole.
type Extent struct {
	Block, Count uint64
	Volume       files.VolumeNumber
	Address      files.Address
}

func (e Extent) end() uint64 { return e.Block + e.Count }

func (e Extent) clip(from, to uint64) Extent {
	from, to = max(from, e.Block), min(to, e.end())
	return Extent{from, to - from, e.Volume, e.Address.Plus(from - e.Block)}
}

// Extents is sorted, and has no overlaps.
type Extents []Extent

// overlapping returns the indexes of the extents that have blocks in a range.
func (x Extents) overlapping(from, to uint64) (first, end int) {
	first = sort.Search(len(x), func(i int) bool { return x[i].end() > from })
	return first, first + sort.Search(len(x)-first, func(i int) bool { return x[first+i].Block >= to })
}

func (x Extents) covers(from, to uint64) bool {
	first, end := x.overlapping(from, to)
	return first < end
}

// replace puts some extents in place of a range of blocks.
func (x *Extents) replace(from, to uint64, with ...Extent) {
	list := *x
	first, end := list.overlapping(from, to)
	if first < end && list[first].Block < from {
		with = slices.Insert(with, 0, list[first].clip(0, from))
	}
	if first < end && list[end-1].end() > to {
		with = append(with, list[end-1].clip(to, list[end-1].end()))
	}
	*x = slices.Replace(list, first, end, with...)
}

// addHole adds a range to a list of holes, and joins it with its neighbors.
func (x *Extents) addHole(from, to uint64) {
	if first, end := x.overlapping(from-min(from, 1), to+1); first < end {
		from, to = min(from, (*x)[first].Block), max(to, (*x)[end-1].end())
	}
	x.replace(from, to, Extent{Block: from, Count: to - from})
}

// blocksOf returns the range of blocks that length bytes at an offset touch.
func blocksOf(off uint64, length int) (from, to uint64) {
	return off / files.BlockSize, files.Blocks(off + uint64(length))
}

// forEachBlock visits the parts of some bytes at an offset of the file that lie in each block.
func forEachBlock(p []byte, off uint64, visit func(block uint64, at int, part []byte)) {
	for len(p) > 0 {
		at := int(off % files.BlockSize)
		n := min(len(p), files.BlockSize-at)
		visit(off/files.BlockSize, at, p[:n])
		p, off = p[n:], off+uint64(n)
	}
}
