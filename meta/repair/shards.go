package repair

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/pb"
)

// Shards finalizes and deletes the shards of segments, and records the bad ones.
type Shards struct {
	store   *consensus.Store
	chunks  *fleet.Client
	reports *Reports
}

// NewShards returns a Shards that remembers bad shards in reports.
func NewShards(store *consensus.Store, chunks *fleet.Client, reports *Reports) *Shards {
	return &Shards{store, chunks, reports}
}

// Delete deletes a segment's shards, and then removes it from the state.
func (s *Shards) Delete(ctx context.Context, t reconcile.Delete) error {
	view := s.store.View()
	seg, ok := view.Segment(t.Segment)
	if !ok {
		return nil
	}
	if failed := s.chunks.DeleteShards(ctx, view, shardsOf(&seg, t.Shards)); len(failed) > 0 {
		return failed[0].Err
	}
	for i := range seg.Placements {
		s.reports.Forget(layout.ShardKey{Segment: seg.ID, Shard: layout.ShardIndex(i)})
	}
	return s.store.Do(ctx, state.MarkDeleted{Segments: []layout.SegmentID{t.Segment}})
}

// Finalize sends a segment's seal to its shards, and then records that they have it.
func (s *Shards) Finalize(ctx context.Context, t reconcile.Finalize) error {
	view := s.store.View()
	seg, ok := view.Segment(t.Segment)
	if !ok || seg.State != state.Sealed {
		return nil
	}
	failed := s.chunks.FinalizeShards(ctx, view, shardsOf(&seg, t.Shards))
	return RecordFinalized(&seg, t.Shards, byShard(failed), s.reports, func(cmd state.Command) error { return s.store.Do(ctx, cmd) })
}

func shardsOf(seg *state.Segment, shards []reconcile.Shard) (list []fleet.Shard) {
	for _, sh := range shards {
		list = append(list, fleet.Shard{Segment: seg, Index: sh.Index, Server: sh.Server, Placement: sh.Placement})
	}
	return list
}

// byShard indexes the failures of one segment. A failure of the whole call says nothing about the
// shard, so it becomes Unavailable.
func byShard(failed []fleet.Failure) map[layout.ShardIndex]error {
	sorted := map[layout.ShardIndex]error{}
	for _, f := range failed {
		sorted[f.Index] = f.Err
		if !f.Answered {
			sorted[f.Index] = errs.As(f.Err, errs.Unavailable, "ask for shard %d/%d", f.Segment.ID, f.Index)
		}
	}
	return sorted
}

// RecordFinalized records that the shards which were asked have their segment's seal. First it marks as
// lost the shards that are missing, do not match the seal, were reported corrupt, or were
// not asked because their device is dead. That order matters: after a failed command the
// planner returns only to a segment that is not finalized.
func RecordFinalized(seg *state.Segment, asked []reconcile.Shard, failed map[layout.ShardIndex]error, reports *Reports, propose func(state.Command) error) error {
	lost, err := lostOf(seg, asked, failed)
	if err != nil {
		return err
	}
	lost = append(lost, reports.Corrupt(seg)...)
	if len(lost) > 0 {
		if err := propose(state.MarkLost{Shards: lost}); err != nil {
			return err
		}
	}
	return propose(state.MarkFinalized{Segments: []layout.SegmentID{seg.ID}})
}

// lostOf returns the shards that a finalization leaves out. It fails if a server did not answer
// for its shard, or fewer than k shards are healthy. An error about a specific shard loses only that shard,
// which is rebuilt later.
func lostOf(seg *state.Segment, asked []reconcile.Shard, failed map[layout.ShardIndex]error) (lost []state.ShardAt, err error) {
	var healthy layout.Mask
	for _, a := range asked {
		switch bad := failed[a.Index]; {
		case bad == nil:
			healthy = healthy.With(a.Index)
		case !permanent(bad):
			return nil, bad
		default:
			err = bad
		}
	}
	if healthy.Count() < int(seg.Geometry.K) {
		return nil, errs.As(err, errs.Undecided, "finalize segment %d: %s of %v", seg.ID, layout.CountText(healthy.Count(), "healthy shard", "healthy shards"), seg.Geometry)
	}
	for i, p := range seg.Placements {
		if !healthy.Has(layout.ShardIndex(i)) {
			lost = append(lost, state.ShardAt{Segment: seg.ID, Shard: layout.ShardIndex(i), Generation: p.Generation})
		}
	}
	return lost, nil
}

// permanent reports whether an error is about the shard itself, so that a retry cannot help.
func permanent(err error) bool {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Deadline, errs.Canceled, errs.Busy, errs.Closed, errs.Overloaded, errs.NoSpace, errs.WrongCell:
		return false
	}
	return true
}

// Report takes the bad shards that a client or a scrub found, and marks them lost if it can.
func (s *Shards) Report(ctx context.Context, r *pb.ReportShardsRequest) error {
	for _, report := range r.GetReports() {
		at := wire.ShardAt(report.GetShard())
		if cause := mismatch.Cause(report.GetMismatch()); cause != "" {
			place := blocksum.Place{ShardKey: layout.ShardKey{Segment: at.Segment, Shard: at.Shard}, Offset: layout.ShardOffset(report.GetOffset())}
			log := s.store.Log.With("session", r.GetSession(), "volume", volumeName(s.store.View(), at.Segment))
			mismatch.Reported.Record(log, mismatch.Event{Cause: cause, At: place, Detail: report.GetDetail()})
		}
		if s.reports.Take(s.store.View(), report) {
			s.store.Log.Warn("bad shard reported", "segment", at.Segment, "shard", at.Shard,
				"device", report.GetShard().GetDevice(), "err", errs.Kind(report.GetKind()).String()+": "+report.GetDetail())
		}
	}
	if err := s.recordBadParity(ctx, r); err != nil {
		return err
	}
	if lost := Reported(s.store.View(), r.GetReports()); len(lost) > 0 {
		return s.store.Do(ctx, state.MarkLost{Shards: lost})
	}
	if r.GetSettled() != 0 && r.GetSession() == 0 {
		return s.store.Do(ctx, state.MarkBadParity{Segment: layout.SegmentID(r.GetSettled()), Settled: true})
	}
	return nil
}

// volumeName returns the name of a segment's volume, or "" if the segment has been deleted.
func volumeName(view *state.View, id layout.SegmentID) string {
	seg, ok := view.Segment(id)
	if !ok {
		return ""
	}
	v, _ := view.Volume(seg.Volume)
	return v.FullName()
}

// recordBadParity records in the replicated state the parity mismatches that deep scrubs report.
func (s *Shards) recordBadParity(ctx context.Context, r *pb.ReportShardsRequest) error {
	for _, report := range r.GetReports() {
		view, at := s.store.View(), wire.ShardAt(report.GetShard())
		seg, ok := view.Segment(at.Segment)
		if !ok || r.GetSession() != 0 || errs.Kind(report.GetKind()) != errs.Internal || !seg.Geometry.IsParity(at.Shard) {
			continue
		}
		if v, _ := view.Volume(seg.Volume); !slices.Contains(v.BadParity, seg.ID) {
			if err := s.store.Do(ctx, state.MarkBadParity{Segment: seg.ID}); err != nil {
				return err
			}
		}
		s.reports.Forget(layout.ShardKey{Segment: seg.ID, Shard: at.Shard})
	}
	return nil
}
