package blocksum

import (
	"fmt"
	"math"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// Tag stands for a logical block number. Two blocks have the same tag only if they lie a multiple
// of 2^32-1 blocks apart, which is nearly 16 TiB.
type Tag uint32

// NoTag is the tag of anything that is not a block of a volume: parity, padding, holes and map pages.
const NoTag Tag = 0

// TagOf returns the tag of a block of a volume.
func TagOf(block layout.BlockNumber) Tag { return Tag(1 + uint64(block)%math.MaxUint32) }

// Plus returns the tag of the block that follows n blocks later. NoTag stays NoTag.
func (t Tag) Plus(n int) Tag {
	if t == NoTag {
		return NoTag
	}
	return TagOf(layout.BlockNumber(t-1) + layout.BlockNumber(n))
}

// String names the first block of a volume that has this tag.
func (t Tag) String() string {
	if t == NoTag {
		return "no data block"
	}
	return fmt.Sprintf("block %d", uint32(t-1))
}

// Tags yields the tags of consecutive payload blocks of a stripe.
type Tags struct {
	ranges []stripe.Range
	index  int // of the next block, counted from the start of ranges[0]
}

// TagsFrom returns the tags of a shard's unit, from an offset within that unit on.
func TagsFrom(h *stripe.Header, shard layout.ShardIndex, offset layout.ShardOffset) Tags {
	if !h.Shape.Data.Has(shard) {
		return Tags{}
	}
	row := int((offset - h.Offset) / layout.BlockSize)
	return Tags{h.Ranges, h.Shape.Data.Rank(shard)*int(h.Shape.UnitBlocks()) + row}
}

// Next returns the next block's tag.
func (t *Tags) Next() Tag {
	for ; len(t.ranges) > 0; t.ranges = t.ranges[1:] {
		r := &t.ranges[0]
		if r.Kind != stripe.Write {
			continue
		}
		if t.index < int(r.Count) {
			tag := TagOf(r.Start + layout.BlockNumber(t.index))
			t.index++
			return tag
		}
		t.index -= int(r.Count)
	}
	return NoTag
}
