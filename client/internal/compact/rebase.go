package compact

import (
	"context"
	"slices"

	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// rebase updates a clone's maps after compaction has moved the blocks of its origin, the snapshot that it
// was cloned from. Until then the clone is behind: it refers to the old segments, which cannot be freed. A
// rebase copies no data: a block that a clone has inherited is the origin's block at the same address.
type rebase struct {
	*round
	origin *volmap.Map
	stays  map[layout.SegmentID]bool          // true for the clone's own segments, and those in the origin's map
	moves  map[layout.SegmentID][]volmap.Move // the moves out of each other segment
}

// canRebase reports whether the volume is behind its origin, and all its snapshots may get new maps.
func (c *Compactor) canRebase() bool {
	return c.origin != nil && len(c.snapshots) <= maxHolders && !slices.ContainsFunc(c.snapshots, (*pb.HoldingSnapshot).GetInUse)
}

// CatchUp makes the volume and its snapshots independent of the segments that its origin no longer uses, if
// that is due and possible. version is Request.Version. If CatchUp returns true, that version is out of
// date.
func (c *Compactor) CatchUp(ctx context.Context, version uint64, class layout.Class) (done bool, err error) {
	if err := c.refresh(ctx, version); err != nil || !c.canRebase() {
		return false, err
	}
	r := &rebase{round: c.newRound(ctx, Round{Class: class}), stays: map[layout.SegmentID]bool{}, moves: map[layout.SegmentID][]volmap.Move{}}
	r.result.Rebased = true
	err = r.finish(ctx, c.withSnapshot(ctx, c.origin, func(origin *volmap.Map, _ bool) error {
		used, err := origin.Segments(ctx)
		r.origin = origin
		if err != nil {
			return err
		}
		for _, id := range used {
			r.stays[id] = true
		}
		if err := r.moveHead(ctx); err != nil {
			return err
		}
		snapshots, err := c.newerSnapshots(ctx, 0)
		if err != nil {
			return err
		}
		return r.rewriteAll(ctx, snapshots, 0, r.change)
	}))
	return err == nil, errs.Wrap(err, "catch up with the origin")
}

// moveHead remaps the volume's own map. It needs no undo if the rebase fails, because the origin keeps both
// the old and the new locations alive.
func (r *rebase) moveHead(ctx context.Context) error {
	used, err := r.cfg.Map.Segments(ctx)
	if err != nil {
		return err
	}
	leave, moves, err := r.change(ctx, used)
	if err != nil {
		return err
	}
	if _, err := r.cfg.Map.Remap(ctx, moves); err != nil {
		return err
	}
	r.cfg.Writer.MovePages(leave, false)
	if err := r.cfg.Writer.Checkpoint(ctx); err != nil {
		return err
	}
	return r.cfg.Map.CheckReleased(ctx, leave)
}

// change computes, for one of the clone's maps, the segments that it must vacate and the moves out of them.
func (r *rebase) change(ctx context.Context, used []layout.SegmentID) (leave []layout.SegmentID, moves []volmap.Move, err error) {
	unknown := slices.DeleteFunc(slices.Clone(used), func(id layout.SegmentID) bool {
		_, known := r.stays[id]
		return known
	})
	for ids := range slices.Chunk(unknown, volmap.LocateMost) {
		found, err := r.cfg.Log.Locate(ctx, ids)
		if err != nil {
			return nil, nil, err
		}
		for _, s := range found {
			id, own := layout.SegmentID(s.Id), layout.VolumeID(s.Volume) == r.lease.Volume
			if !own && !s.Map {
				if r.moves[id], err = r.movesOutOf(ctx, id); err != nil {
					return nil, nil, errs.Wrap(err, "segment %d", id)
				}
			}
			r.stays[id] = own
		}
	}
	for _, id := range used {
		if !r.stays[id] {
			leave, moves = append(leave, id), append(moves, r.moves[id]...)
		}
	}
	return leave, moves, nil
}

// movesOutOf pairs each block that was written to a segment with the origin's block at its address.
// If a block was overwritten before the origin snapshot was taken, the origin's block holds different data.
// That is harmless, because no map of the clone refers to an overwritten block.
func (r *rebase) movesOutOf(ctx context.Context, id layout.SegmentID) (moves []volmap.Move, err error) {
	written, err := r.cfg.Map.WrittenIn(ctx, id)
	if err != nil {
		return nil, err
	}
	for _, old := range written {
		now, err := r.origin.Lookup(ctx, old.Range)
		if err != nil {
			return nil, err
		}
		for _, e := range now {
			if !e.Zero {
				moves = append(moves, volmap.Move{From: old.Extent.Part(layout.BlockCount(e.Start-old.Start), e.Count), To: e.Place})
			}
		}
	}
	return moves, nil
}
