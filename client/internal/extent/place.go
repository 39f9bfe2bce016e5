package extent

import (
	"strake/internal/layout"
)

// Place is the location of an extent's first block: payload block Index of the stripe at Offset in Segment.
// Shape.Locate converts it to a shard and a block. The geometry belongs to the segment and is part of its placement.
type Place struct {
	Segment layout.SegmentID
	Offset  layout.ShardOffset
	Shape   layout.Shape
	Index   uint32
}

// Extent is a run of blocks that lie one after another in one stripe's payload.
type Extent struct {
	layout.Range
	Place Place // the zero Place when Zero
	Zero  bool  // reads as zeros: never written, discarded or zeroed
}

// Part returns the n blocks of the extent that start at its block i.
func (e Extent) Part(i, n layout.BlockCount) Extent {
	e.Start += layout.BlockNumber(i)
	e.Count = n
	if !e.Zero {
		e.Place.Index += uint32(i)
	}
	return e
}

// PageRef identifies one page of the map and its location: payload blocks [Index, Index+Blocks) of the map stripe at
// Offset in Segment. It is comparable and can be used as a map key. The shell sets Segment, Offset, Shape and Index
// when it places a page, and passes the ref back to Install unchanged.
type PageRef struct {
	Segment layout.SegmentID
	Offset  layout.ShardOffset
	Shape   layout.Shape
	Index   uint32
	Blocks  uint32 // 1 to MaxPageBlocks
	CRC     uint32 // CRC32C of the page's Blocks x 4096 bytes
	Kind    Kind   // the page's expected kind
	Level   uint8  // 0 means leaf
	First   uint64 // the first key of the page's part of the key space
}

// Bytes is the page's length.
func (r PageRef) Bytes() int { return int(r.Blocks) * layout.BlockSize }

// Kind says which tree a page belongs to. Numbers are frozen.
type Kind uint8

const (
	KindRoot   Kind = 1 // the root page: both trees' top nodes and the table of map segments
	KindExtent Kind = 2 // blocks to places
	KindLive   Kind = 3 // data segments to live blocks
)

// MaxPageBlocks bounds a page, in blocks: 64 KiB.
const MaxPageBlocks = 16

// Root is a checkpoint's entry point, which the metadata service stores as opaque bytes. It is at most MaxRoot bytes
// long.
type Root []byte

// MaxRoot bounds an encoded root, in bytes.
const MaxRoot = 256
