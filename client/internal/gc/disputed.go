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
// which is wrong. A copy would take the data, give it new parity and free the old. The right content
// could then be gone, and the warning with it. So the Collector treats such a segment as unreadable.

// lookUpVolume returns the volume's record, and notes its disputed segments. One that has lost more
// shards than its parity covers is not among them, because only a copy saves what is left of it.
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
