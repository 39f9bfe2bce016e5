package reader

import (
	"context"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/internal/layout"
	"strake/proto/blocksum"
)

// Map is a volume's extent map, as the reader sees it.
type Map interface {
	// Resolve resets a plan and fills it with the sources of a range's blocks.
	Resolve(ctx context.Context, p *Plan, r layout.Range) error
	// Preload loads what resolving all of the ranges needs, concurrently. It is best effort.
	Preload(ctx context.Context, ranges []layout.Range)
	// Reload loads the current map after a read has failed with cause, because a segment is
	// gone. It returns cause if that cannot help.
	Reload(ctx context.Context, cause error) error
	// Size returns the volume's size in bytes.
	Size() int64
}

// Plan says where the blocks of one range come from. The zero value is empty.
type Plan struct {
	Zeros  []layout.Range
	Copies []Copy
	Pieces []Piece

	// Scratch space for the Map.
	Extents []extent.Extent
	Covered []bool // by block: an unflushed write holds it; empty if none does
}

// Copy is a run of bytes that an unflushed write holds in memory.
type Copy struct {
	Data []byte
	At   int            // byte offset in the range
	Buf  *buffer.Buffer // holds Data; the reader releases it
}

// Piece is an extent that is stored on the chunk servers.
type Piece struct {
	extent.Extent
	At   int  // byte offset in the destination
	Page bool // it is a page of the extent map, whose blocks have no numbers
}

// tag returns the tag that the piece's first block must have.
func (p *Piece) tag() blocksum.Tag {
	if p.Page {
		return blocksum.NoTag
	}
	return blocksum.TagOf(p.Start)
}

// Reset empties the plan and keeps its memory.
func (p *Plan) Reset() {
	clear(p.Copies)
	p.Extents, p.Zeros, p.Copies, p.Pieces, p.Covered = p.Extents[:0], p.Zeros[:0], p.Copies[:0], p.Pieces[:0], p.Covered[:0]
}

// Run returns the length of the run of blocks, starting at from, that are all covered or all uncovered. The
// length is limited to most.
func (p *Plan) Run(from layout.BlockNumber, most layout.BlockCount) (n layout.BlockCount, covered bool) {
	if len(p.Covered) == 0 {
		return most, false
	}
	list := p.Covered[from:][:most]
	covered = list[0]
	for n = 1; n < most && list[n] == covered; n++ {
	}
	return n, covered
}
