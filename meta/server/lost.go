package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// RecordFinalized records that the shards which were asked have their segment's seal.
// Shards that do not match it, or are not there, are marked lost before, as are
// those that were not asked because their device is dead: should it come back,
// they are not taken for whole. So are those reported corrupt: only a segment that is not
// finalized is looked at again when a command fails. Later reports are Reported's.
func RecordFinalized(seg *state.Segment, asked []reconcile.Shard, failed map[layout.ShardIndex]error, reports *Reports, propose func(state.Command) error) error {
	lost, err := lostOf(seg, asked, failed)
	if err != nil {
		return err
	}
	if lost = append(lost, reports.Corrupt(seg)...); len(lost) > 0 {
		if err := propose(state.MarkLost{Shards: lost}); err != nil {
			return err
		}
	}
	return propose(state.MarkFinalized{Segments: []layout.SegmentID{seg.ID}})
}

// lostOf gives the shards of a segment that its finalization goes on without, by
// what went wrong with each of those that were asked. An error means that it can't go
// on: a server did not answer for its shard, or fewer than k are sound. Whatever a
// server says of a shard itself costs that shard alone: it is rebuilt, and nothing
// waits for it.
func lostOf(seg *state.Segment, asked []reconcile.Shard, failed map[layout.ShardIndex]error) (lost []state.ShardAt, err error) {
	var sound layout.Mask
	for _, a := range asked {
		switch bad := failed[a.Index]; {
		case bad == nil:
			sound = sound.With(a.Index)
		case !lasting(bad):
			return nil, bad
		default:
			err = bad
		}
	}
	if sound.Count() < int(seg.Geometry.K) {
		return nil, errs.As(err, errs.Undecided, "finalize segment %d: %s of %v", seg.ID, layout.CountText(sound.Count(), "healthy shard", "healthy shards"), seg.Geometry)
	}
	for i, p := range seg.Placements {
		if !sound.Has(layout.ShardIndex(i)) {
			lost = append(lost, state.ShardAt{Segment: seg.ID, Shard: layout.ShardIndex(i), Generation: p.Generation})
		}
	}
	return lost, nil
}

// lasting tells whether what a server answered for a shard is about the shard and
// stays the same however often it is asked for. A device that failed, a server that
// is busy or gone, say nothing about the shard.
func lasting(err error) bool {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Deadline, errs.Canceled, errs.Busy, errs.Closed, errs.Overloaded, errs.NoSpace, errs.WrongCell:
		return false
	}
	return true
}

// markLost marks shards lost, if there are any.
func (s *Server) markLost(ctx context.Context, lost []state.ShardAt) error {
	if len(lost) == 0 {
		return nil
	}
	return s.do(ctx, state.MarkLost{Shards: lost})
}

// Reported gives the shards that were found corrupt, or missing, or in another
// generation, where their segment's placement says they are. What was said of an
// older placement, or of a segment that is still written, is passed over. Between seal
// and finalization only wrong bytes count: the finalization finds the rest.
func Reported(view *state.View, reports []*pb.ShardReport) (lost []state.ShardAt) {
	for _, r := range reports {
		switch errs.Kind(r.GetKind()) {
		case errs.Corrupt, errs.NotHere, errs.StaleGeneration:
		default:
			continue
		}
		at := shardAt(r.GetShard())
		seg, ok := concerned(view, r)
		due := seg.State == state.Finalized || seg.State == state.Sealed && errs.Kind(r.GetKind()) == errs.Corrupt
		if ok && due && !seg.Lost.Has(at.Shard) && len(lost) < state.MaxSegmentList {
			lost = append(lost, at)
		}
	}
	return lost
}

// concerned gives a report's segment, if the report counts. A server that runs without
// one of its devices knows none of the shards there, which may all come back.
func concerned(view *state.View, r *pb.ShardReport) (state.Segment, bool) {
	seg, ok := placedIn(view, r.GetShard())
	d, _ := view.Device(deviceID(r.GetShard().GetDevice()))
	away := d.State == state.DeviceDown || d.State == state.DeviceDead
	kind := errs.Kind(r.GetKind())
	return seg, ok && (!away || kind != errs.NotHere && kind != errs.StaleGeneration)
}

// placedIn gives a shard's segment, if that has it in this generation on this device.
func placedIn(view *state.View, shard *pb.ShardRef) (state.Segment, bool) {
	at := shardAt(shard)
	seg, ok := view.Segment(at.Segment)
	if !ok || int(shard.GetShard()) >= len(seg.Placements) {
		return seg, false
	}
	p := seg.Placements[at.Shard]
	return seg, p.Generation == at.Generation && uint64(p.Device) == shard.GetDevice()
}
