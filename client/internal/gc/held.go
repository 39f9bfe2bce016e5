package gc

import (
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/compact"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/space/collect"
	"strake/proto/pb"
)

// survey finds the segments that snapshots hold and that can be compacted, adds them to u, and removes them
// from the candidates for cleaning. A failure only postpones compaction. If a clone first had to stop using
// segments that its origin no longer uses (Compactor.CatchUp), survey only reports that u is outdated.
func (c *Collector) survey(ctx context.Context, u *usage, s *collection, info *pb.Volume, target layout.Geometry) (outdated bool) {
	if info.SnapshotsStamp == 0 || plantedbug.Is(plantedbug.SnapshotsKeepGarbage) {
		c.failedSurveys = 0
		return false
	}
	outdated, err := c.cfg.Compactor.CatchUp(ctx, info.SnapshotsStamp, c.cfg.Class())
	if outdated {
		return true
	}
	var found compact.Survey
	if err == nil {
		found, err = c.cfg.Compactor.Survey(ctx, compact.Request{Version: info.SnapshotsStamp, Data: u.data, Pages: u.pages,
			Least: c.core.LeastGarbage(), Geometry: target, Busy: s.busy, Reshaping: info.Reshaping, Shape: c.core.Shape()})
	}
	switch kind := errs.KindOf(err); {
	case kind == errs.Version: // The cell cannot raise its format level while a metadata server is unreachable.
		return false
	case err == nil:
		c.failedSurveys, u.survey = 0, found
	case ctx.Err() != nil:
	case kind == errs.NotFound || kind == errs.Busy: // A snapshot was just removed, taken or opened.
		c.failedSurveys++
	default:
		c.failedSurveys++
		c.cfg.Log.Warn("garbage in snapshots not measured", "volume", c.cfg.Volume, "err", err)
		if !s.background && len(info.LostSegments) == 0 {
			s.surveyErr = errs.Wrap(err, "measure the garbage in snapshots")
		}
	}
	// Cleaning a held segment moves only the current volume's blocks, which are then stored twice. So a
	// held segment remains a candidate only if it cannot be compacted now, which the survey reports as InUse.
	u.Own = slices.DeleteFunc(u.Own, func(segment collect.Segment) bool {
		held := segment.Held && !u.survey.InUse[segment.ID]
		if held {
			u.Held = append(u.Held, segment)
		}
		return held
	})
	return false
}

// compact runs a round whose victims are held by snapshots.
func (c *Collector) compact(ctx context.Context, r *round, report *Report) (moved int64, err error) {
	moved, err = c.cfg.Compactor.Compact(ctx, compact.Round{Victims: collect.IDs(r.Victims), Class: c.class(r), BatchBlocks: c.batchBlocks(), FullWidth: r.Widens,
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
		report.Moved += moved
		report.Segments += len(r.Victims)
		r.done.Emptied = len(r.Victims)
		c.cfg.RoundDone(r.done)
	case kind == errs.Busy || kind == errs.NotFound: // The snapshots have changed.
		return 0, nil
	case kind == errs.NoSpace:
	case len(r.Victims) > 1 && (kind == errs.TooLarge || unreadable(kind)):
		c.core.Retry(&r.Round)
		return 0, nil
	default:
		err = c.skip(ctx, r, r.Victims[0].ID, err)
		report.Unreadable += r.failures
	}
	return moved, err
}
