package writer

import (
	"context"
	"slices"

	"strake/client/internal/session"
	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Compaction is a prepared replacement of segments that snapshots hold. Its new segments are
// durable and not sealed.
type Compaction struct {
	Moves         []volmap.Move
	Copies, Pages []stripe.Seal
	Snapshots     []*pb.SnapshotMap
	// The data and map segments that are replaced.
	Released, ReleasedPages []layout.SegmentID
	// See state.CompactSnapshots for these.
	Unused  []layout.SegmentID
	Rebased bool
}

// Compact points the volume's map at a compaction's copies, and records its root together with
// the snapshots' new maps. If that fails, the map is as before and the new segments are dropped.
// If ctx ends first, the compaction continues, because the writer must learn the outcome.
func (w *Writer) Compact(ctx context.Context, c *Compaction) error {
	return w.detached(ctx, func() error {
		if err := w.awaitSeals(w.ctx, slices.Concat(c.Released, c.ReleasedPages)); err != nil {
			return err
		}
		if err := w.acquireCheckpointSlot(w.ctx); err != nil {
			return err
		}
		defer w.checkpoints.slot.Release() // no other root may refer to the copies
		err := w.tryCompact(c)
		if err == nil || w.ctx.Err() != nil {
			return err
		}
		var copies []layout.SegmentID
		for _, seal := range c.Copies {
			copies = append(copies, seal.Segment)
		}
		w.cfg.Map.Unmap(c.Moves, copies)
		w.drop(slices.Concat(c.Copies, c.Pages))
		return err
	})
}

func (w *Writer) tryCompact(c *Compaction) error {
	used, err := w.cfg.Map.Remap(w.ctx, c.Moves)
	if err != nil {
		return err
	}
	w.checkpoints.roots.MovePages(c.ReleasedPages, false)
	w.checkpoints.roots.MayBeEmpty(c.Released)
	if c.Rebased {
		w.checkpoints.roots.Rebased()
	}
	err = w.tryCheckpoint(w.ctx, func(r *pb.RecordRootRequest) {
		r.Compaction = &pb.Compaction{Snapshots: c.Snapshots, Released: session.IDs(slices.Concat(c.Released, c.ReleasedPages)),
			Unused: session.IDs(c.Unused), Rebased: c.Rebased}
		for _, seal := range c.Pages {
			r.Compaction.Pages = append(r.Compaction.Pages, session.SealToPB(seal))
		}
		for _, seal := range c.Copies {
			list, at := &r.Compaction.Shared, slices.Index(r.Retired, uint64(seal.Segment))
			if at >= 0 { // the application has overwritten its blocks since
				r.Retired = slices.Delete(r.Retired, at, at+1)
			}
			if at >= 0 || !used[seal.Segment] {
				list = &r.Compaction.Unshared
			}
			*list = append(*list, session.SealToPB(seal))
		}
	})
	if kind := errs.KindOf(err); kind == errs.StaleEpoch || kind == errs.LeaseLost {
		w.Lose(err)
	}
	return err
}

// Drop releases, in the background, segments that were allocated for a compaction.
func (w *Writer) Drop(segments []stripe.Seal) { w.tasks.Go(func() { w.drop(segments) }) }

// drop seals segments as empty. It retries until that is recorded or the writer ends.
func (w *Writer) drop(segments []stripe.Seal) {
	empty := make([]stripe.Seal, len(segments))
	for i, s := range segments {
		empty[i] = stripe.Seal{Segment: s.Segment, Shards: make([]stripe.ShardSeal, len(s.Shards))}
	}
	for n := 1; len(empty) > 0 && w.Err() == nil; n++ {
		switch err := w.cfg.Lease.Seal(w.ctx, empty...); errs.KindOf(err) {
		case errs.OK:
			return
		case errs.StaleEpoch, errs.LeaseLost, errs.Conflict:
			w.Lose(err)
		}
		if w.rt.Sleep(w.ctx, checkpointBackoff.Delay(n)) != nil {
			return
		}
	}
}
