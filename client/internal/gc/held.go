package gc

import (
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/compact"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/planted"
	"strake/proto/pb"
)

// maxCompacted bounds the segments that one compaction frees.
const maxCompacted = 256

// survey adds to a usage the segments that can be compacted, and takes them out of the
// candidates. A failure only postpones that. If the volume has first caught up with its origin, the
// usage is outdated instead.
func (c *Collector) survey(ctx context.Context, u *usage, s *state, info *pb.Volume) (outdated bool) {
	if info.SnapshotsStamp == 0 || planted.Is(planted.SnapshotsKeepGarbage) {
		c.failedSurveys = 0
		return false
	}
	var found compact.Survey
	outdated, err := c.cfg.Compactor.CatchUp(ctx, info.SnapshotsStamp, c.cfg.Class())
	if outdated {
		return true
	}
	if err == nil {
		found, err = c.cfg.Compactor.Survey(ctx, compact.Request{Version: info.SnapshotsStamp, Data: u.data, Pages: u.allPages,
			Least: c.leastGarbage(s), Geometry: c.geometry, Busy: s.busy, Reshaping: info.Reshaping})
	}
	changed := errs.KindOf(err) == errs.NotFound || errs.KindOf(err) == errs.Busy // a snapshot was just removed, taken or opened
	switch kind := errs.KindOf(err); {
	case kind == errs.Version: // until all metadata servers are upgraded
		return false
	case err == nil:
		c.failedSurveys = 0
	case ctx.Err() == nil:
		if c.failedSurveys++; !changed {
			c.cfg.Log.Warn("garbage in snapshots not measured", "volume", c.cfg.Volume, "err", err)
		}
		if found = (compact.Survey{}); !s.periodic && len(info.LostSegments) == 0 && !changed {
			s.undone = errs.Wrap(err, "measure the garbage in snapshots")
		}
	}
	u.survey = found
	// Moving the head's blocks alone stores them twice, so it is only for what is in use.
	u.candidates = slices.DeleteFunc(u.candidates, func(segment clean.Segment) bool {
		held := segment.Held && !found.InUse[segment.ID]
		if held {
			u.held = append(u.held, segment)
		}
		return held
	})
	return false
}

// compact runs a round whose victims are held by snapshots.
func (c *Collector) compact(ctx context.Context, s *state, r *round, report *Report) (moved int64, err error) {
	moved, err = c.cfg.Compactor.Compact(ctx, compact.Round{Victims: r.victims, Class: c.class(r), BatchBlocks: c.batchBlocks(),
		Read: func(ctx context.Context, batch []clean.Live) (*buffer.Buffer, error) {
			var bytes int64
			for _, e := range batch {
				bytes += e.Count.Bytes()
			}
			if err := c.pause(ctx, r, bytes); err != nil {
				return nil, err
			}
			return c.read(ctx, r, batch)
		}})
	switch kind := errs.KindOf(err); {
	case err == nil:
		report.Moved, report.Segments = report.Moved+moved, report.Segments+len(r.victims)
		r.Emptied = len(r.victims)
		c.cfg.RoundDone(r.Round)
	case kind == errs.Busy || kind == errs.NotFound: // the snapshots have changed
		return 0, nil
	case kind == errs.NoSpace:
		s.oneByOne = true
	case len(r.victims) > 1 && (kind == errs.TooLarge || unreadable(kind)):
		s.oneByOne = true // to find the one at fault
		s.retry(r)
		return 0, nil
	default:
		err = c.skip(ctx, r.victims[0], err)
		report.Unreadable += c.failures
	}
	return moved, err
}
