package server

import (
	"strake/internal/layout"
	"strake/proto/frame"
)

// Overwrites leave dead blocks between the ranges that a client asks for. One device read covers ranges that lie close
// together, with the gaps between them. The bytes of a gap stay in the buffer: they are not checked, cached or sent.

const (
	// maxGap is the longest gap that is read over. A device read takes about as long as transferring this much.
	maxGap = 32 << 10
	// gapBytesPerByte bounds a read's gaps, as a multiple of the bytes that it asks for.
	gapBytesPerByte = 3
)

// gapChooser goes through the ranges of a read, and chooses the gaps that are read over.
type gapChooser struct {
	budget int                // bytes
	end    layout.ShardOffset // of the previous range; 0 before the first
}

// gaps returns the chooser for a read. The read and its gaps together fit into the longest payload.
func (r *request) gaps() gapChooser {
	if len(r.read.Ranges) == 1 || !r.usesSource() {
		return gapChooser{}
	}
	bytes := r.read.Bytes()
	return gapChooser{budget: min(gapBytesPerByte*bytes, frame.MaxPayload-bytes)}
}

// before returns the length of the gap before the next range, or 0 if that is not read over.
func (c *gapChooser) before(next frame.ReadRange) int {
	first, gap := c.end == 0, int(next.Offset-c.end)
	c.end = next.Offset + layout.ShardOffset(next.Length)
	if first || gap <= 0 || gap > min(maxGap, c.budget) {
		return 0
	}
	c.budget -= gap
	return gap
}

// bufferBytes returns the memory that a read needs for its ranges and their gaps.
func (r *request) bufferBytes() (n int) {
	gaps := r.gaps()
	for _, g := range r.read.Ranges {
		n += gaps.before(g) + int(g.Length)
	}
	return n
}
