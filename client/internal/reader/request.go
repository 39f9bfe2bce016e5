package reader

import (
	"sync"

	"strake/internal/layout"
)

// paddingChunk is the unit in which a request allocates padding.
const paddingChunk = 4 * layout.BlockSize

// request is one read: ascending runs of whole blocks, and the buffers that receive them
// one after another. Servers send and checksum whole blocks, so the bytes of a block that
// the caller did not ask for go into padding.
type request struct {
	class layout.Class
	runs  []layout.Range
	dest  dest
	open  bool  // the last run can still grow; its Count is not set yet
	end   int64 // the volume offset that corresponds to the end of dest

	padding [][]byte // chunks, kept for reuse
	padded  int      // bytes of them that are used up

	plan   Plan
	pieces []Piece       // the pieces of all runs
	kept   []keptPart    // the parts of pieces that read-ahead may hold
	rest   []Piece       // the other parts
	usedUp []*aheadChunk // the chunks whose last blocks are in kept
}

var requests = sync.Pool{New: func() any { return &request{} }}

func newRequest(class layout.Class) *request {
	r := requests.Get().(*request)
	r.class = class
	return r
}

// free drops the references to the caller's memory and returns r to the pool.
func (r *request) free() {
	r.dest.reset()
	r.plan.Reset()
	r.runs, r.open, r.end, r.padded = r.runs[:0], false, 0, 0
	requests.Put(r)
}

// add appends a buffer for the bytes at off, which is not below r.end. It extends the last
// run unless a whole block lies in between.
func (r *request) add(off int64, p []byte) {
	if first := off / layout.BlockSize; !r.open || first > int64(layout.Blocks(r.end)) {
		r.endRun()
		r.runs = append(r.runs, layout.Range{Start: layout.BlockNumber(first)})
		r.open, r.end = true, first*layout.BlockSize
	}
	r.padTo(off)
	r.dest.add(p)
	r.end += int64(len(p))
}

// endRun pads the last run to whole blocks.
func (r *request) endRun() {
	if r.open {
		last, blocks := &r.runs[len(r.runs)-1], layout.Blocks(r.end)
		last.Count, r.open = blocks-layout.BlockCount(last.Start), false
		r.padTo(blocks.Bytes())
	}
}

func (r *request) padTo(off int64) {
	for r.end < off {
		chunk, used := r.padded/paddingChunk, r.padded%paddingChunk
		if chunk == len(r.padding) {
			r.padding = append(r.padding, make([]byte, paddingChunk))
		}
		n := min(int(off-r.end), paddingChunk-used)
		r.dest.add(r.padding[chunk][used:][:n])
		r.padded += n
		r.end += int64(n)
	}
}
