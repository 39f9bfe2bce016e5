package gc

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// recordAge is how long an orderedStore trusts the volume's record, unless it has moved stepBytes meanwhile.
const recordAge = time.Second

// orderedStore appends scattered ranges to the log in order, for the Reorderer. It follows the rules of the Collector's
// scan: it leaves what a snapshot shares, and does nothing while space is short or more urgent work is pending.
type orderedStore struct {
	cfg   *Config
	order clean.Order
	short *atomic.Bool // see Collector.short

	info     *pb.Volume
	lookedUp time.Time
	moved    int64        // bytes, since then
	segments segmentCache // those that were looked up since then
}

// rewrite reads a window and stores it in order, if that is worthwhile. It returns the bytes that it has read.
func (s *orderedStore) rewrite(ctx context.Context, window layout.Range) (bytes int64, err error) {
	extents, err := s.cfg.Map.Lookup(ctx, window)
	if err != nil {
		return 0, err
	}
	list, err := s.choose(ctx, slices.DeleteFunc(extents, func(e extent.Extent) bool { return e.Zero }))
	if len(list) == 0 {
		return 0, err
	}
	pieces := make([]reader.Piece, len(list))
	for i, e := range list {
		pieces[i] = reader.Piece{Extent: e.Extent, At: distance(window.Start, e.Start)}
		bytes += e.Count.Bytes()
	}
	data := s.cfg.Buffers.Get(int(window.Count.Bytes()))
	defer data.Release()
	if err := s.cfg.Reader.Fetch(ctx, layout.ClassBackground, buffer.Vec{data.Bytes[:window.Count.Bytes()]}, pieces); err != nil {
		return 0, err
	}
	return bytes, s.append(ctx, list, window.Start, data)
}

// distance returns the bytes between the starts of two blocks.
func distance(from, to layout.BlockNumber) int { return int(layout.BlockCount(to - from).Bytes()) }

// choose returns the extents of a range that should be stored again now. It modifies extents.
func (s *orderedStore) choose(ctx context.Context, extents []extent.Extent) (list []clean.Live, err error) {
	if !s.order.Poor(extents) || s.short.Load() || s.cfg.Writer.Starved() {
		return nil, nil
	}
	if err := s.refresh(ctx); err != nil || !mayReorder(s.info) {
		return nil, err
	}
	if err := s.locate(ctx, extents); err != nil {
		return nil, err
	}
	extents = slices.DeleteFunc(extents, func(e extent.Extent) bool { return !s.mayMove(e.Place.Segment) })
	if !s.order.Poor(extents) {
		return nil, nil
	}
	for _, e := range extents {
		list = append(list, clean.Live{Extent: e})
	}
	return list, nil
}

// refresh looks the volume up again if its record may be out of date.
func (s *orderedStore) refresh(ctx context.Context) error {
	now := s.cfg.RT.Now()
	if s.info != nil && s.moved < stepBytes && now.Sub(s.lookedUp) < recordAge {
		return nil
	}
	info, err := s.cfg.Catalog.Volume(ctx, s.cfg.Volume)
	if err != nil {
		return err
	}
	if s.segments == nil || len(s.segments) > maxKnownSegments {
		s.segments = segmentCache{}
	}
	s.segments.forgetUnsealed()
	s.info, s.lookedUp, s.moved = info, now, 0
	return nil
}

// maxKnownSegments is how many segments an orderedStore remembers before it starts anew, since it is not told of those
// that are freed.
const maxKnownSegments = 1 << 16

// locate looks up the segments of the extents that are not known yet.
func (s *orderedStore) locate(ctx context.Context, extents []extent.Extent) error {
	var unknown []layout.SegmentID
	for _, e := range extents {
		if _, known := s.segments[e.Place.Segment]; !known {
			unknown = append(unknown, e.Place.Segment)
		}
	}
	slices.Sort(unknown)
	return s.segments.lookUp(ctx, s.cfg, slices.Compact(unknown))
}

// mayMove reports whether a segment's blocks are the volume's alone, and are not in dispute. Only its seal shows whether
// a snapshot holds a segment, so an open one qualifies only in a volume without snapshots.
func (s *orderedStore) mayMove(id layout.SegmentID) bool {
	segment := s.segments[id]
	return segment.unshared(layout.Held{Newest: layout.Seq(s.info.FrozenSeq)}) && (segment.sealed || s.info.FrozenSeq == 0) &&
		!slices.Contains(s.info.DisputedSegments, uint64(id))
}

// append relocates blocks whose bytes lie in data, which begins with the block first. The writer drops those that have
// been replaced since they were read.
func (s *orderedStore) append(ctx context.Context, list []clean.Live, first layout.BlockNumber, data *buffer.Buffer) error {
	for len(list) > 0 {
		g, room, err := s.cfg.Writer.RelocationRoom(ctx)
		if err != nil {
			return err
		}
		if g != geometryOf(s.info.Geometry) {
			s.cfg.Writer.CloseCold() // so that the next attempt asks for another
			return errs.New(errs.Unavailable, "", "the cell grants only a %v segment, which would waste space", g)
		}
		var batch []clean.Live
		var blocks layout.BlockCount
		batch, blocks, list = clean.Batch(list, min(room, s.order.Window))
		packed, end := s.cfg.Buffers.Get(int(blocks.Bytes())), 0
		for _, e := range batch {
			end += copy(packed.Bytes[end:], data.Bytes[distance(first, e.Start):][:e.Count.Bytes()])
		}
		clean.Hash(batch, packed.Bytes[:end])
		// The writer bounds the relocations in flight, and ends if one fails. So there is no need to wait for this one.
		moved, _, err := s.cfg.Writer.Relocate(ctx, batch, packed)
		s.moved += moved.Bytes()
		if err != nil {
			return err
		}
	}
	return nil
}
