package volume

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/layout"
	"strake/proto/pb"
)

// The chunk servers admit the reader of a shared tag to whole segments, up to the tag's seq. Those may still hold
// blocks that were overwritten or discarded before the tag was created.

// A dataset's own records begin with these marks (see client/dataset/FORMAT.md). Each import replaces the records.
// They name only files, so they reveal nothing more unless the blocks of a former file are stored too.
const (
	datasetTrailer   = "STRAKEDS"
	datasetPage      = "SDXP"
	datasetPageBytes = 16 << 10
)

// historyScan compares the stored blocks of a snapshot's segments with the snapshot.
type historyScan struct {
	*Handle
	live   map[layout.SegmentID]uint64 // the snapshot's blocks in each segment
	inPage map[int64]bool              // the offsets of blocks that continue a page of a dataset's index
}

// FindHistory returns the offset of a stored block that the reader of a snapshot may fetch, and that has bytes which
// the snapshot lacks. found is false if there is none.
func (h *Handle) FindHistory(ctx context.Context) (offset int64, found bool, err error) {
	defer h.set.Session.BeginWait("check "+h.Name, "looking for overwritten data in its segments")()
	if err := h.Map.SettleAll(ctx); err != nil {
		return 0, false, err
	}
	counts, err := h.Map.DataSegments(ctx)
	if err != nil {
		return 0, false, err
	}
	scan := historyScan{h, map[layout.SegmentID]uint64{}, map[int64]bool{}}
	for _, c := range counts {
		scan.live[c.Segment] = uint64(c.Blocks)
	}
	for page, err := range h.set.Log.Lineage(ctx, h.ID, layout.Seq(h.Snapshot.Seq)) {
		if err != nil {
			return 0, false, err
		}
		for _, s := range page.Segments {
			offset, found, err = scan.segment(ctx, s, page.Last)
			if err != nil {
				err = scan.unlessFreed(ctx, s, err)
			}
			if found || err != nil {
				return offset, found, err
			}
		}
	}
	return 0, false, nil
}

// unlessFreed returns the error of a segment's scan, or nil if the segment has been freed since it was listed.
func (s historyScan) unlessFreed(ctx context.Context, segment *pb.Segment, cause error) error {
	stored, err := s.set.Log.StillStored(ctx, segment)
	if err == nil && !stored {
		return nil
	}
	return cause
}

// segment examines the stripes of a segment up to seq last.
func (s historyScan) segment(ctx context.Context, segment *pb.Segment, last layout.Seq) (offset int64, found bool, err error) {
	if segment.Map {
		return 0, false, nil
	}
	if seal := segment.Seal; seal != nil {
		k := uint64(segment.Geometry.K)
		room := k * seal.Shards[k].Length / layout.BlockSize // a parity shard takes part in every stripe
		if layout.Seq(seal.FirstSeq) > last || s.live[layout.SegmentID(segment.Id)] == room {
			return 0, false, nil
		}
	}
	headers, err := s.set.Log.Stripes(ctx, segment)
	if err != nil {
		return 0, false, err
	}
	for _, at := range slices.Sorted(maps.Keys(headers)) {
		if headers[at].Seq > last {
			continue
		}
		for _, written := range clean.AppendWritten(nil, headers[at]) {
			if offset, found, err = s.extent(ctx, written.Extent); found || err != nil {
				return offset, found, err
			}
		}
	}
	return 0, false, nil
}

// extent compares an extent that was once written with the snapshot's content at the same offset.
func (s historyScan) extent(ctx context.Context, e extent.Extent) (offset int64, found bool, err error) {
	var current layout.BlockCount
	err = s.Map.Current(ctx, 1, func(int) extent.Extent { return e }, func(_ int, part extent.Extent) { current += part.Count })
	if err != nil || current == e.Count {
		return 0, false, err
	}
	start := int64(e.Start) * layout.BlockSize
	old, now := make([]byte, e.Count.Bytes()), make([]byte, e.Count.Bytes())
	if err := s.Fetch(ctx, old, e); err != nil {
		return 0, false, err
	}
	if n := min(int64(len(now)), s.Map.Size()-start); n > 0 { // the volume may have shrunk
		if _, err := s.Reader.Read(ctx, s.Class(), start, now[:n]); err != nil {
			return 0, false, err
		}
	}
	for at := 0; at < len(old); at += layout.BlockSize {
		block := old[at : at+layout.BlockSize]
		if !s.isDatasetRecord(start+int64(at), block) && revealsMore(block, now[at:]) {
			return start + int64(at), true, nil
		}
	}
	return 0, false, nil
}

// isDatasetRecord reports whether a block is part of a dataset's index or trailer. Blocks must come in the log's order.
func (s historyScan) isDatasetRecord(offset int64, block []byte) bool {
	continues := s.inPage[offset]
	delete(s.inPage, offset)
	if bytes.HasPrefix(block, []byte(datasetPage)) {
		for at := int64(layout.BlockSize); at < datasetPageBytes; at += layout.BlockSize {
			s.inPage[offset+at] = true
		}
		return true
	}
	return continues || bytes.HasPrefix(block, []byte(datasetTrailer))
}

// revealsMore reports whether old has a byte that is neither zero nor the same as in now. Appending to a
// block, or copying it elsewhere, leaves an old version that reveals nothing.
func revealsMore(old, now []byte) bool {
	for i, b := range old {
		if b != 0 && b != now[i] {
			return true
		}
	}
	return false
}
