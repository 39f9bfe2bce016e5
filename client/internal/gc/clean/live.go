package clean

import (
	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// batchRanges limits the ranges of one relocation, because the header on every participant lists them all.
const batchRanges = 1024

// Live is a run of live blocks to relocate, with their checksums from the sealed header. The checksums travel with the
// blocks, and bytes that do not match them are never written. For blocks that were found only through the map, Sums is
// nil until Sum is called.
type Live struct {
	extent.Extent
	Sums []uint32
	// Hashes is set by Hash once a batch has been read. Unlike a checksum, a hash detects that a block in
	// memory was later replaced by any other block.
	Hashes []uint32
}

// Part returns the n blocks that start at block i.
func (l Live) Part(i, n layout.BlockCount) Live {
	if l.Sums == nil {
		return Live{Extent: l.Extent.Part(i, n)}
	}
	return Live{Extent: l.Extent.Part(i, n), Sums: l.Sums[i:][:n]}
}

// AppendWritten appends the runs of blocks that a stripe wrote.
func AppendWritten(list []Live, h *stripe.Header) []Live {
	index := uint32(0)
	for _, r := range h.Ranges {
		if r.Kind != stripe.Write {
			continue
		}
		e := Live{Extent: extent.Extent{Range: layout.Range{Start: r.Start, Count: layout.BlockCount(r.Count)},
			Place: extent.Place{Segment: h.Segment, Offset: h.Offset, Shape: h.Shape, Index: index}}}
		for i := range r.Count {
			shard, block := h.Shape.Locate(layout.BlockCount(index + i))
			e.Sums = append(e.Sums, h.UnitCRCs(shard)[block])
		}
		list, index = append(list, e), index+r.Count
	}
	return list
}

// AppendCurrent appends the parts of written that the map still has at the location where they were written. If map
// pages are missing, it returns them in need, and the list is invalid.
func AppendCurrent(tree *extent.Map, list, written []Live) (found []Live, need []extent.PageRef) {
	var now []extent.Extent
	for _, e := range written {
		var missing []extent.PageRef
		now, missing = tree.Current(e.Extent, now[:0])
		need = append(need, missing...)
		for _, p := range now {
			list = append(list, e.Part(layout.BlockCount(p.Start-e.Start), p.Count))
		}
	}
	return list, need
}

// Batch removes a batch of up to most blocks from the front of list. It modifies list.
func Batch(list []Live, most layout.BlockCount) (batch []Live, blocks layout.BlockCount, rest []Live) {
	for len(list) > 0 && blocks < most && len(batch) < batchRanges {
		e := list[0]
		n := min(e.Count, most-blocks)
		batch, blocks = append(batch, e.Part(0, n)), blocks+n
		if n == e.Count {
			list = list[1:]
			continue
		}
		list[0] = e.Part(n, e.Count-n)
	}
	return batch, blocks, list
}

// Verify compares a batch's bytes, one block after another, with their checksums.
// Error: Corrupt.
func Verify(batch []Live, data []byte) error {
	for _, e := range batch {
		for i, want := range e.Sums {
			if got := stripe.BlockCRC(data[:layout.BlockSize]); got != want {
				return errs.New(errs.Corrupt, "", "block %d has checksum %08x, the sealed header says %08x", int(e.Start)+i, got, want)
			}
			data = data[layout.BlockSize:]
		}
	}
	return nil
}

// Sum sets the checksums of a batch from its bytes.
func Sum(batch []Live, data []byte) {
	sums := stripe.AppendBlockCRCs(nil, data)
	for i := range batch {
		batch[i].Sums, sums = sums[:batch[i].Count], sums[batch[i].Count:]
	}
}

// Hash sets the hashes of a batch from its bytes.
func Hash(batch []Live, data []byte) {
	hashes := blocksum.AppendHashes(nil, data)
	for i := range batch {
		batch[i].Hashes, hashes = hashes[:batch[i].Count], hashes[batch[i].Count:]
	}
}

// SameHashes checks that a batch's bytes have not changed since Hash. Error: Corrupt.
func SameHashes(batch []Live, data []byte) error {
	for _, e := range batch {
		for i, want := range e.Hashes {
			if blocksum.Hash(data[:layout.BlockSize]) != want {
				return errs.New(errs.Corrupt, "", "block %d changed in memory while it was copied", int(e.Start)+i)
			}
			data = data[layout.BlockSize:]
		}
	}
	return nil
}

// SameSums checks that the header of a stripe that holds a batch has the batch's checksums.
// Error: Corrupt.
func SameSums(batch []Live, h *stripe.Header) error {
	index := layout.BlockCount(0)
	for _, e := range batch {
		for _, want := range e.Sums {
			if shard, block := h.Shape.Locate(index); h.UnitCRCs(shard)[block] != want {
				return errs.New(errs.Corrupt, "", "block %d of a copy changed in memory", index)
			}
			index++
		}
	}
	return nil
}
