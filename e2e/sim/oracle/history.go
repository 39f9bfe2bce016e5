package oracle

import (
	"strake/internal/layout"
	"strake/proto/stripe"
)

// History records which version of each block of a volume was written under which epoch and
// seq, what the writers have reported as acknowledged and flushed, and at which seq the metadata log has
// ended each epoch.
type History struct {
	o          *Oracle
	ID         layout.VolumeID
	Name       string
	Stamp      layout.VolumeID // the volume id that its blocks contain (see Fill), which a branch inherits from its origin
	blocks     [][]version
	Writers    map[layout.Epoch]*Writer
	cuts       map[layout.Epoch]layout.Seq // the seq that the epoch starts after, once that is decided
	Removed    bool
	recovering bool // a recovery has begun and nothing is decided
	// The minimum seq that each requested snapshot must hold, and the epoch in which that applies.
	promised   map[string]layout.Seq
	promisedIn map[string]layout.Epoch
}

// version is one content of a block; number 0 reads as zeros. Epoch 0 is what a
// branch began with.
type version struct {
	epoch  layout.Epoch
	seq    layout.Seq
	number uint64
}

// Writer records what one writer did.
type Writer struct {
	epoch          layout.Epoch
	opened         bool         // a client has opened the volume in this epoch
	Submitted      []blockWrite // all blocks that it submitted
	seqs           []layout.Seq // seq of each submitted block that was put into a stripe, or 0 if it was skipped
	uncut          int          // index in Submitted of the first block without a seq
	refused        map[int]bool // indexes in Submitted of the refused blocks
	LastCut        layout.Seq
	Acked, flushed layout.Seq // claimed by the core
	durable        layout.Seq // the flushed seq when a Flush was answered
}

// blockWrite is one block of a submitted operation.
type blockWrite struct {
	block  layout.BlockNumber
	number uint64
}

func newHistory(o *Oracle, id layout.VolumeID, name string) *History {
	return &History{o: o, ID: id, Name: name, Stamp: id, promised: map[string]layout.Seq{}, promisedIn: map[string]layout.Epoch{}, blocks: make([][]version, o.Blocks), Writers: map[layout.Epoch]*Writer{}, cuts: map[layout.Epoch]layout.Seq{}}
}

func (h *History) writer(e layout.Epoch) *Writer {
	w := h.Writers[e]
	if w == nil {
		w = &Writer{epoch: e, refused: map[int]bool{}}
		h.Writers[e] = w
	}
	return w
}

// Submit records an operation in its writer's order, and returns its position and version.
func (h *History) Submit(w *Writer, first layout.BlockNumber, count int, zero bool) (from, number int) {
	from = len(w.Submitted)
	n := uint64(0)
	if !zero {
		h.o.versions++
		n = h.o.versions
	}
	for i := range count {
		w.Submitted = append(w.Submitted, blockWrite{first + layout.BlockNumber(i), n})
	}
	return from, int(n)
}

// Withdraw takes back the blocks of a refused operation that have no seq yet.
func (h *History) Withdraw(w *Writer, from, count int) {
	for i := max(from, w.uncut); i < from+count; i++ {
		w.refused[i] = true
	}
}

// next returns the next submitted block that has no seq.
func (w *Writer) next() (blockWrite, bool) {
	for w.uncut < len(w.Submitted) && w.refused[w.uncut] {
		w.uncut++
		w.seqs = append(w.seqs, 0)
	}
	if w.uncut == len(w.Submitted) {
		return blockWrite{}, false
	}
	w.uncut++
	return w.Submitted[w.uncut-1], true
}

// cut records a stripe. Its blocks must be the next ones of its writer, in order.
func (h *History) cut(e layout.Epoch, x *stripe.Header) {
	w := h.writer(e)
	w.LastCut = x.Seq
	if x.Flags&stripe.Relocation != 0 {
		h.o.Rare("a relocation")
		return // a relocation does not change the content of its blocks
	}
	for _, r := range x.Ranges {
		for i := range r.Count {
			b, ok := w.next()
			at := r.Start + layout.BlockNumber(i)
			if !ok || b.block != at || (b.number == 0) != (r.Kind != stripe.Write) {
				h.o.Fail("volume %d, epoch %d: seq %d cuts block %d (kind %d), the next submitted is block %d, version %d", h.ID, e, x.Seq, at, r.Kind, b.block, b.number)
				return
			}
			w.seqs = append(w.seqs, x.Seq)
			h.blocks[at] = append(h.blocks[at], version{e, x.Seq, b.number})
		}
	}
}

// visible reports whether a version is in the log as seen from an epoch: no epoch in between
// cut it off.
func (h *History) visible(v version, view layout.Epoch) bool {
	for e, seq := range h.cuts { // it must survive every cut, so the order does not matter
		if e > v.epoch && e <= view && v.seq > seq {
			return false
		}
	}
	return v.epoch <= view
}

// latest is the view that includes every decided epoch.
const latest = ^layout.Epoch(0)

// at returns a block's version as seen from an epoch, among the stripes up to a seq.
func (h *History) at(b layout.BlockNumber, view layout.Epoch, upTo layout.Seq) uint64 {
	list := h.blocks[b]
	var best version
	for i := len(list) - 1; i >= 0; i-- {
		if v := list[i]; v.seq <= upTo && v.seq >= best.seq && h.visible(v, view) && (v.seq > best.seq || best.epoch == 0) {
			best = v
		}
	}
	return best.number
}

// own returns a block's version as its writer must see it: the last that it submitted.
func (h *History) own(w *Writer, b layout.BlockNumber) uint64 {
	for i := len(w.Submitted) - 1; i >= w.uncut; i-- {
		if w.Submitted[i].block == b && !w.refused[i] {
			return w.Submitted[i].number
		}
	}
	return h.at(b, w.epoch, ^layout.Seq(0))
}

// LiveBlocks counts the blocks that are not zero.
func (h *History) LiveBlocks() (n int) {
	for b := range h.blocks {
		if h.at(layout.BlockNumber(b), latest, ^layout.Seq(0)) != 0 {
			n++
		}
	}
	return n
}
