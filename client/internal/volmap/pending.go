package volmap

import (
	"strake/client/internal/buffer"
	"strake/client/internal/fifo"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Payload is a write that is not done or not flushed yet.
type Payload struct {
	ID     write.WriteID
	Range  stripe.Range   // for a relocation, only Count and Kind are set
	Buf    *buffer.Buffer // starts with the blocks; nil for a discard or write-zeroes
	Sums   []uint32       // for a relocation: the hashes that its blocks must still match
	Waiter any            // private to the writer

	uncut     uint32            // blocks that are in no stripe yet
	unflushed layout.BlockCount // blocks of Buf that are in no flushed stripe yet
	done      bool              // the write has completed or failed
}

// Blocks returns n blocks of the payload, starting at its block first.
func (p *Payload) Blocks(first, n layout.BlockCount) []byte {
	return p.Buf.Bytes[first.Bytes():][:n.Bytes()]
}

// overlay holds the writes that the extent tree does not show yet, oldest first.
type overlay struct{ writes fifo.Queue[*Payload] }

// applied removes a new stripe's blocks from the overlay. The stripe's ranges are those of the oldest
// writes, with adjacent writes merged. A write that was partly put into stripes and then refused for lack
// of space is skipped.
func (o *overlay) applied(s *write.Stripe) {
	pieces, used := s.Pieces, layout.BlockCount(0)
	for _, r := range s.Header.Ranges {
		for left := r.Count; left > 0; {
			n := left
			if r.Kind == stripe.Write {
				n = min(n, uint32(pieces[0].Blocks-used))
			}
			took := o.take(r.Kind, pieces, n)
			left -= took
			if r.Kind != stripe.Write {
				continue
			}
			used += layout.BlockCount(took)
			if used == pieces[0].Blocks {
				pieces, used = pieces[1:], 0
			}
		}
	}
}

// take marks up to n blocks of the oldest write as placed in a stripe. That write is the one that the first
// piece names or, for a range without data, the first write of that kind.
func (o *overlay) take(kind stripe.RangeKind, pieces []write.Piece, n uint32) uint32 {
	p := *o.writes.At(0)
	for p.Range.Kind != kind || kind == stripe.Write && p.ID != pieces[0].Write {
		o.writes.Pop()
		p = *o.writes.At(0)
	}
	n = min(n, p.uncut)
	p.uncut -= n
	if p.uncut == 0 {
		o.writes.Pop()
	}
	return n
}

// drop removes a failed write.
func (o *overlay) drop(p *Payload) {
	for i := range o.writes.Len() {
		if *o.writes.At(i) == p {
			o.writes.Remove(i)
			return
		}
	}
}

// each visits the writes that overlap r, newest first, with the overlapping part.
func (o *overlay) each(r layout.Range, visit func(p *Payload, part layout.Range)) {
	for i := o.writes.Len() - 1; i >= 0; i-- {
		p := *o.writes.At(i)
		lo, hi := max(r.Start, p.Range.Start), min(r.End(), p.Range.Start+layout.BlockNumber(p.Range.Count))
		if lo < hi {
			visit(p, layout.Range{Start: lo, Count: layout.BlockCount(hi - lo)})
		}
	}
}

// placeKey is where a stripe is stored.
type placeKey struct {
	segment layout.SegmentID
	offset  layout.ShardOffset
}

func keyOf(s *write.Stripe) placeKey { return placeKey{s.Header.Segment, s.Header.Offset} }

// stripeQueue holds the stripes that are not flushed, in seq order, and indexes those with
// data by their place.
type stripeQueue struct {
	list   fifo.Queue[*write.Stripe] // consecutive seqs
	places map[placeKey]*write.Stripe
}

func (q *stripeQueue) push(s *write.Stripe) {
	q.list.Push(s)
	if s.Header.Shape.Unit > 0 {
		q.places[keyOf(s)] = s
	}
}

// replace stores a stripe's new copy and returns the old one.
func (q *stripeQueue) replace(s *write.Stripe) (old *write.Stripe) {
	at := q.list.At(int(s.Seq() - (*q.list.At(0)).Seq()))
	old, *at = *at, s
	if s.Header.Shape.Unit > 0 {
		delete(q.places, keyOf(old))
		q.places[keyOf(s)] = s
	}
	return old
}

// popUpTo removes the oldest stripe if its seq is at most seq, and otherwise returns nil.
func (q *stripeQueue) popUpTo(seq layout.Seq) *write.Stripe {
	if q.list.Len() == 0 || (*q.list.At(0)).Seq() > seq {
		return nil
	}
	s := q.list.Pop()
	if s.Header.Shape.Unit > 0 {
		delete(q.places, keyOf(s))
	}
	return s
}
