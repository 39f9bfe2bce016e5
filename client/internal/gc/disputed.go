package gc

import (
	"context"
	"slices"

	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// In a disputed segment, a deep scrub has found data and parity that disagree, and could not tell
// which is wrong. Relocation would copy the data, compute new parity and free the old segment. That could
// destroy both the correct content and the evidence of the mismatch. So the Collector treats such a segment
// as unreadable.

// lookUpVolume returns the volume's record, and notes its disputed segments. It leaves out a segment that
// has lost more shards than its parity covers, because only relocation can save the remaining data.
func (c *Collector) lookUpVolume(ctx context.Context) (*pb.Volume, error) {
	info, err := c.cfg.Catalog.Volume(ctx, c.cfg.Volume)
	if err != nil {
		return nil, err
	}
	c.disputed = slices.DeleteFunc(segmentIDs(info.DisputedSegments), func(id layout.SegmentID) bool {
		return slices.Contains(info.Evacuate, uint64(id))
	})
	return info, nil
}

// checkUndisputed refuses a batch with a block of a disputed segment.
func (c *Collector) checkUndisputed(batch []clean.Live) error {
	for _, e := range batch {
		if slices.Contains(c.disputed, e.Place.Segment) {
			return errs.New(errs.Corrupt, "", "the data and parity of segment %d disagree, so its blocks are not copied", e.Place.Segment).
				WithHint("see what to do: strake status")
		}
	}
	return nil
}
