package client

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Salvage reads what is left of a volume that has lost more shards than parity covers.
// It neither asks servers that the cell knows to be down nor waits for any. Safe for
// concurrent use.
type Salvage struct {
	v *Volume
	// Cut is nil unless part of the log is unreadable or its end is unknown. The blocks that
	// this part wrote are then unknown, so the volume is read as it was at this seq.
	Cut *uint64
}

// Span is a range of a volume's bytes.
type Span struct {
	Offset int64 `json:"offset"`
	Bytes  int64 `json:"bytes"`
}

// Salvage opens a damaged volume or snapshot for reading what remains of it. An empty
// class selects the volume's default. Errors are those of Open.
func (c *Cell) Salvage(ctx context.Context, name, class string) (*Salvage, error) {
	s := &Salvage{}
	v, err := c.Open(ctx, name, OpenOptions{Class: class, salvage: s})
	if err != nil {
		return nil, err
	}
	s.v, v.salvaged = v, true
	return s, nil
}

// loadPrefix builds the map of the log up to the first segment that can't be listed.
func (s *Salvage) loadPrefix(ctx context.Context, v *Volume, r *pb.OpenVolumeReply) error {
	unlisted := func(p *pb.Segment) bool {
		_, err := v.cell.headerLists(ctx, layout.Seq(r.GetRoot().GetCovers()), []*pb.Segment{p})
		return err != nil
	}
	r.Segments = slices.DeleteFunc(r.Segments, unlisted)
	for _, a := range r.Ancestors {
		a.Segments = slices.DeleteFunc(a.Segments, unlisted)
	}
	l, err := v.build(ctx, r)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	v.install(l.tree)
	cut := uint64(l.tree.Applied())
	s.Cut = &cut
	return nil
}

// Name is the volume's name.
func (s *Salvage) Name() string { return s.v.Name() }

// Size is the volume's size in bytes.
func (s *Salvage) Size() int64 { return s.v.Size() }

// Stats returns the handle's counters.
func (s *Salvage) Stats() VolumeStats { return s.v.Stats() }

// Close ends the handle.
func (s *Salvage) Close() error { return s.v.Close() }

// Read fills p from off, with any alignment. It zeroes unreadable ranges and returns
// them in ascending order; all other bytes are verified. Errors: ErrOutOfRange,
// ErrDeadline, and those of the metadata service.
func (s *Salvage) Read(ctx context.Context, p []byte, off int64) (unreadable []Span, err error) {
	op, end := "salvage "+s.v.name, off+int64(len(p))
	if off < 0 || off > s.Size()-int64(len(p)) {
		return nil, errs.New(errs.OutOfRange, op, "%d bytes at %d of %d", len(p), off, s.Size())
	}
	if len(p) == 0 {
		return nil, nil
	}
	head := off % layout.BlockSize
	whole := layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(head + int64(len(p)))}
	sv := sieve{v: s.v, whole: whole, buf: make([]byte, whole.Count.Bytes())}
	if err := sv.fill(ctx); err != nil {
		return nil, errs.Wrap(err, "%s: %d bytes at %d", op, len(p), off)
	}
	copy(p, sv.buf[head:])
	for _, r := range sv.lost {
		from, to := max(off, int64(blockBytes(r.Start))), min(end, int64(blockBytes(r.End())))
		clear(p[from-off : to-off])
		unreadable = append(unreadable, Span{from, to - from})
	}
	return unreadable, nil
}

// sieve parts the blocks of a range that can be read from those that can't.
type sieve struct {
	v     *Volume
	whole layout.Range
	buf   []byte
	lost  []layout.Range   // ascending once it is filled; buf holds anything there
	pages []extent.PageRef // of the map, that can't be read
}

// fill looks the range up, as far as the map's pages are left, and reads what they name.
func (s *sieve) fill(ctx context.Context) error {
	var found []extent.Extent
	err := s.sift(s.whole, func(r layout.Range) error {
		list, err := s.extents(ctx, r)
		found = append(found, list...)
		return err
	})
	for _, e := range found {
		if err == nil && !e.Zero {
			err = s.read(ctx, e)
		}
	}
	slices.SortFunc(s.lost, func(a, b layout.Range) int { return cmp.Compare(a.Start, b.Start) })
	return cmp.Or(err, ctx.Err())
}

// errHopeless stands for a read that is not tried.
var errHopeless = errs.New(errs.Unavailable, "", "too few shards remain")

// extents looks a range up, and asks for no page again that can't be read.
func (s *sieve) extents(ctx context.Context, r layout.Range) ([]extent.Extent, error) {
	if slices.ContainsFunc(s.needs(r), func(p extent.PageRef) bool { return slices.Contains(s.pages, p) }) {
		return nil, errHopeless
	}
	list, err := s.v.extents(ctx, r)
	if need := s.needs(r); beyondParity(err) && len(need) == 1 {
		s.pages = append(s.pages, need[0])
	}
	return list, err
}

// needs gives the pages that a range can't be looked up without.
func (s *sieve) needs(r layout.Range) []extent.PageRef {
	s.v.mu.Lock()
	defer s.v.mu.Unlock()
	_, need := s.v.tree.Lookup(r, nil)
	return need
}

// read reads an extent unit by unit: one whose shard is left needs no other.
func (s *sieve) read(ctx context.Context, e extent.Extent) error {
	seg, err := s.v.cell.session.Places.Segment(ctx, e.Place.Segment)
	if err != nil {
		return err // not to know where it lies is no loss
	}
	down := s.v.cell.session.Places.Down(seg) & (e.Place.Shape.Data | seg.Geometry.ParityMask())
	try := func(r layout.Range) error {
		part := e.Part(layout.BlockCount(r.Start-e.Start), r.Count)
		if shard, _ := e.Place.Shape.Locate(layout.BlockCount(part.Place.Index)); down.Has(shard) && down.Count() > int(seg.Geometry.M) {
			return errHopeless
		}
		return s.v.fetch(ctx, buffer.Vec{s.buf}, []readPiece{{part, blockBytes(r.Start - s.whole.Start)}})
	}
	unit := e.Place.Shape.UnitBlocks()
	for i := layout.BlockCount(0); i < e.Count && err == nil; {
		n := min(e.Count-i, unit-(layout.BlockCount(e.Place.Index)+i)%unit)
		err = s.sift(e.Part(i, n).Range, try)
		i += n
	}
	return err
}

// sift tries a range, and the halves of one that fails, down to single blocks.
func (s *sieve) sift(r layout.Range, try func(layout.Range) error) error {
	if err := try(r); !beyondParity(err) {
		return err
	}
	if r.Count == 1 {
		s.lost = append(s.lost, r)
		return nil
	}
	first := layout.Range{Start: r.Start, Count: r.Count / 2}
	if err := s.sift(first, try); err != nil {
		return err
	}
	return s.sift(layout.Range{Start: first.End(), Count: r.Count - first.Count}, try)
}

// beyondParity tells whether a read or a list failed for want of shards.
func beyondParity(err error) bool {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Corrupt, errs.NotHere, errs.StaleGeneration:
		return !session.Unlocated(err)
	}
	return false
}
