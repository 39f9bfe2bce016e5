package compact

import (
	"context"
	"math"

	"strake/client/internal/extent"
	"strake/client/internal/fill"
	"strake/client/internal/session"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// seqRange is the range (after, last] of seqs that a stripe may get.
type seqRange struct{ after, last layout.Seq }

// pageSeqs is the range of seqs for map stripes, which are not part of the volume's order.
var pageSeqs = seqRange{last: math.MaxInt64}

// output appends stripes to new segments, for one round.
type output struct {
	ctx    context.Context // the round's; extent.Placer has no argument for it
	caller fill.Caller
	lease  session.Lease
	avoid  []layout.ServerID
	copies bool  // the stripes hold copies of data blocks; otherwise they hold map pages
	minK   uint8 // segments with fewer data shards are rejected

	segments []*fill.Segment
	seals    []stripe.Seal       // one for each segment, covering the stripes written so far
	blocks   []layout.BlockCount // the blocks in those stripes, for each segment
	end      layout.ShardOffset  // the end of the last segment; lastSeq is its last seq
	lastSeq  layout.Seq
}

func (o *output) current() int { return len(o.segments) - 1 }

// room returns how many blocks the next stripe can hold, which is never less than the argument least. It
// allocates a new segment if the current one has too few rows or seqs left.
func (o *output) room(least layout.BlockCount, seqs seqRange) (layout.BlockCount, error) {
	if seqs.after >= seqs.last {
		return 0, errs.New(errs.Internal, "", "no seq between %d and %d for blocks that were written then", seqs.after, seqs.last)
	}
	if len(o.segments) == 0 || o.left() < least || o.lastSeq >= seqs.last {
		granted, err := o.lease.Allocate(o.ctx, &write.Allocation{Map: true, Copies: o.copies, Count: 1, Avoid: o.avoid, MinLength: layout.ShardOffset(least.Bytes())})
		if err != nil {
			return 0, err
		}
		g := granted[0]
		o.segments = append(o.segments, o.caller.Fill(&session.Segment{ID: g.ID, Geometry: g.Geometry, Length: g.Length, Shards: g.Shards}))
		o.blocks = append(o.blocks, 0)
		o.seals, o.end, o.lastSeq = append(o.seals, stripe.NewSeal(g.ID, g.Geometry)), 0, 0
		if g.Geometry.K < o.minK {
			return 0, errs.New(errs.Frozen, "widen segments", "the cell grants only %v now", g.Geometry).WithHint("bring servers back, or retry later")
		}
	}
	return o.left(), nil
}

func (o *output) left() layout.BlockCount {
	s := o.segments[o.current()]
	return layout.Blocks(int64(min(s.Length-o.end, layout.MaxUnit))) * layout.BlockCount(s.Geometry.K)
}

// place assigns the next rows to a stripe. The caller must have checked with room that the stripe fits.
func (o *output) place(blocks layout.BlockCount, seqs seqRange) *stripe.Header {
	s := o.segments[o.current()]
	o.lastSeq = max(o.lastSeq, seqs.after) + 1
	h := &stripe.Header{Cell: o.lease.Session.Cell(), Volume: o.lease.Volume, Epoch: o.lease.Epoch, Segment: s.ID, Geometry: s.Geometry,
		Seq: o.lastSeq, Offset: o.end, Blocks: uint32(blocks), Shape: s.Geometry.ShapeFor(blocks, o.lastSeq)}
	o.end = h.End()
	return h
}

// write appends a placed stripe to the i-th segment. Stripes must be written in the order in which they
// were placed.
func (o *output) write(i int, h *stripe.Header, payload [][]byte) error {
	err := o.segments[i].Append(o.ctx, h, payload)
	if err == nil {
		o.seals[i].Add(h)
		o.blocks[i] += layout.BlockCount(h.Blocks)
	}
	return err
}

// sync makes all stripes durable.
func (o *output) sync() error {
	for _, s := range o.segments {
		if err := s.Sync(o.ctx); err != nil {
			return err
		}
	}
	return nil
}

// failed returns the servers that did not store their part.
func (o *output) failed() (servers []layout.ServerID) {
	for _, s := range o.segments {
		servers = append(servers, s.Failed()...)
	}
	return servers
}

// pageStore implements volmap.PageStore.
type pageStore struct {
	out    *output
	placed []pageStripe // not written yet
	err    error
}

type pageStripe struct {
	segment int // index in the output
	header  *stripe.Header
	pages   int
}

// Place packs pages into as few stripes as possible.
func (p *pageStore) Place(blocks []uint32, refs []extent.PageRef) {
	for len(blocks) > 0 && p.err == nil {
		var room, sum layout.BlockCount
		room, p.err = p.out.room(layout.BlockCount(blocks[0]), pageSeqs)
		if p.err != nil {
			return
		}
		n := 0
		for ; n < len(blocks) && sum+layout.BlockCount(blocks[n]) <= room; n++ {
			refs[n].Index = uint32(sum)
			sum += layout.BlockCount(blocks[n])
		}
		h := p.out.place(sum, pageSeqs)
		h.Flags = stripe.MapPage
		for i := range n {
			refs[i].Segment, refs[i].Offset, refs[i].Shape = h.Segment, h.Offset, h.Shape
		}
		p.placed = append(p.placed, pageStripe{p.out.current(), h, n})
		blocks, refs = blocks[n:], refs[n:]
	}
}

// Write writes the stripes that were placed. The pages come in the order of Place.
func (p *pageStore) Write(pages []extent.PageWrite) error {
	for ; len(p.placed) > 0 && p.err == nil; p.placed = p.placed[1:] {
		s := p.placed[0]
		if len(pages) < s.pages {
			return errs.New(errs.Internal, "", "a map page was placed and not built")
		}
		var payload [][]byte
		for _, page := range pages[:s.pages] {
			payload = append(payload, page.Data)
		}
		pages, p.err = pages[s.pages:], p.out.write(s.segment, s.header, payload)
	}
	return p.err
}
