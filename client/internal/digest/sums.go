package digest

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"strake/client/internal/content"
	"strake/client/internal/extent"
	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Memory limits for collecting checksums, whatever the size of the volume.
// A window ends when it spans sumWindow blocks (64 GiB of a volume; 64 MiB of
// checksums) or has maxPieces runs of blocks (40 bytes each); the headers that are held
// at once take about headerMemory.
const (
	sumWindow    = 16 << 20
	maxPieces    = 2 << 20
	headerMemory = 64 << 20
	// sumStep is how many blocks are looked up in the map at once.
	sumStep = 1 << 16
	// headerBytes is about what a decoded header takes, besides its checksums.
	headerBytes = 256
)

// Headers reads stripe headers. A volmap.Log implements it.
type Headers interface {
	// Locate returns those of the segments that still exist.
	Locate(ctx context.Context, ids []layout.SegmentID) ([]*pb.Segment, error)
	// Stripes returns a segment's headers by their offset.
	Stripes(ctx context.Context, s *pb.Segment) (map[layout.ShardOffset]*stripe.Header, error)
}

// sumCollector collects the checksums of a window of blocks from stripe headers, without reading data. The
// caller calls add and then fill for each window. A sumCollector reads the headers of each segment in the
// window once, and keeps only checksums. So it reads the headers of a volume that was written in order
// once, and those of a fragmented one once for each window.
type sumCollector struct {
	from   Headers
	room   *semaphore.Weighted // limits the memory of headers, in bytes
	pieces []piece             // the pieces added to the current window
}

// piece is a run of a window's blocks that lie one after another in a stripe.
type piece struct {
	place        extent.Place
	start, count uint32 // in blocks, relative to the window's start
}

func newSumCollector(from Headers) *sumCollector {
	return &sumCollector{from: from, room: semaphore.NewWeighted(headerMemory)}
}

// step returns the next range to look up and add, in the window that begins at first. It is
// empty when the window is full or end is reached.
func (s *sumCollector) step(first, at, end layout.BlockNumber) layout.Range {
	n := min(sumStep, end-at, first+sumWindow-at)
	if len(s.pieces) >= maxPieces {
		n = 0
	}
	return layout.Range{Start: at, Count: layout.BlockCount(n)}
}

// add takes extents into the window that begins at block first. Checksums of zeros are
// put into sums at once.
func (s *sumCollector) add(list []extent.Extent, first layout.BlockNumber, sums []uint32) {
	for _, e := range list {
		if !e.Zero {
			s.pieces = append(s.pieces, piece{e.Place, uint32(e.Start - first), uint32(e.Count)})
			continue
		}
		to := sums[e.Start-first:][:e.Count]
		for i := range to {
			to[i] = content.Zero
		}
	}
}

// fill puts the checksums of the window's blocks into sums, and begins another window.
func (s *sumCollector) fill(ctx context.Context, sums []uint32) error {
	slices.SortFunc(s.pieces, func(a, b piece) int { return cmp.Compare(a.place.Segment, b.place.Segment) })
	defer func() { s.pieces = s.pieces[:0] }()
	of := map[layout.SegmentID][]piece{}
	var ids []layout.SegmentID
	for left := s.pieces; len(left) > 0; {
		id := left[0].place.Segment
		n, _ := slices.BinarySearchFunc(left, id+1, func(p piece, id layout.SegmentID) int { return cmp.Compare(p.place.Segment, id) })
		of[id], left = left[:n], left[n:]
		ids = append(ids, id)
	}
	for part := range slices.Chunk(ids, volmap.LocateMost) {
		segments, err := s.from.Locate(ctx, part)
		if err != nil {
			return err
		}
		if len(segments) != len(part) {
			return errs.New(errs.NotFound, "", "%d of %d segments in the volume's map no longer exist", len(part)-len(segments), len(part)).
				WithHint("the volume is being cleaned: retry, or take a snapshot and compare that")
		}
		if err := s.read(ctx, segments, of, sums); err != nil {
			return err
		}
	}
	return nil
}

// read reads the headers of segments, as many at once as memory allows, and copies the
// window's checksums from them.
func (s *sumCollector) read(ctx context.Context, segments []*pb.Segment, of map[layout.SegmentID][]piece, sums []uint32) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(volmap.SegmentParallel)
	for _, p := range segments {
		weight := headersWeight(p)
		if s.room.Acquire(groupCtx, weight) != nil {
			break // a read failed, or ctx ended
		}
		group.Go(func() error {
			defer s.room.Release(weight)
			id := layout.SegmentID(p.Id)
			headers, err := s.from.Stripes(groupCtx, p)
			if err == nil {
				err = put(of[id], headers, sums)
			}
			return errs.Wrap(err, "read the stripe headers of segment %d", id)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return errs.Wrap(ctx.Err(), "read stripe headers")
}

// headersWeight estimates the memory that a segment's headers take, up to headerMemory.
func headersWeight(s *pb.Segment) int64 {
	if s.Seal == nil {
		return headerMemory / volmap.SegmentParallel
	}
	var stored uint64
	for _, sh := range s.Seal.Shards {
		stored += sh.Length
	}
	return int64(min(headerMemory, uint64(s.Seal.Count)*headerBytes+stored/layout.BlockSize*4))
}

// put copies the checksums of one segment's pieces into sums.
func put(pieces []piece, headers map[layout.ShardOffset]*stripe.Header, sums []uint32) error {
	for _, p := range pieces {
		h := headers[p.place.Offset]
		if h == nil || h.Shape != p.place.Shape || p.place.Index+p.count > h.Blocks {
			return errs.New(errs.Corrupt, "", "the map points to a stripe at %d that has no matching header", p.place.Offset).
				WithHint("run `strake scrub start` to find and repair the damage")
		}
		to := sums[p.start:][:p.count]
		for i := range to {
			shard, block := h.Shape.Locate(layout.BlockCount(p.place.Index) + layout.BlockCount(i))
			to[i] = h.UnitCRCs(shard)[block]
		}
	}
	return nil
}
