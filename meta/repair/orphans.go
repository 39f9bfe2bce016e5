package repair

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxChecked limits the shards of one request.
const maxChecked = 4096

// Orphans checks the chunk servers' shards against the placements in the metadata. It is safe for
// concurrent use.
type Orphans struct {
	store   *consensus.Store
	alive   *fleet.Liveness
	planner *Planner
	copies  oldCopies
	offers  offers
}

// NewOrphans returns an Orphans.
func NewOrphans(store *consensus.Store, alive *fleet.Liveness, planner *Planner) *Orphans {
	return &Orphans{store: store, alive: alive, planner: planner}
}

// CheckShards classifies a server's shards, in two passes. The first pass finds candidates that no task is
// working on. Then the leader confirms its term and applies everything that was proposed before, so the
// second pass cannot miss a placement that a finished task or an earlier leader recorded. The calling chunk
// server must not start a task on these shards during the check.
func (o *Orphans) CheckShards(ctx context.Context, r *pb.CheckShardsRequest) (*pb.CheckShardsReply, error) {
	if len(r.GetShards()) > maxChecked {
		return nil, errs.New(errs.TooLarge, "check shards", "%d shards, at most %d", len(r.GetShards()), maxChecked)
	}
	reply := &pb.CheckShardsReply{Strays: strays(o.store.View(), r), AskAgain: o.copies.note(o.store.View(), r.GetShards())}
	if r.GetDevice() != 0 {
		reply.Missing, reply.Unfinalized = missing(o.store.View(), r)
	}
	asked := o.withStanding(r.GetServer(), r.GetShards(), Orphan, Abandoned)
	if len(asked) == 0 {
		return reply, nil
	}
	if _, err := o.store.Read(ctx); err != nil {
		return nil, err
	}
	reply.Leftovers = o.withStanding(r.GetServer(), asked, Orphan)
	reply.Abandoned = o.withStanding(r.GetServer(), asked, Abandoned)
	return reply, nil
}

// missing returns the finalized shards that are placed on the request's device and are not in the request. If the
// request names no shards, it returns those of open and sealed segments too. It stops when either list has
// maxChecked shards. The caller then looks for each of them on the device. A shard is written
// before its placement is committed or its segment is opened, and deleted only after its placement has changed, so
// a shard that the caller does not find is lost.
func missing(view *state.View, r *pb.CheckShardsRequest) (finalized, unfinalized []*pb.ShardRef) {
	dev := layout.DeviceID(r.GetDevice())
	if d, ok := view.Device(dev); !ok || d.Server != layout.ServerID(r.GetServer()) || d.State == state.DeviceDead {
		return nil, nil
	}
	held := map[state.ShardAt]bool{}
	for _, ref := range r.GetShards() {
		held[wire.ShardAt(ref)] = true
	}
	for seg := range view.AllOnDevice(dev, layout.SegmentID(r.GetAfter())) {
		if uint64(seg.ID) > r.GetThrough() || max(len(finalized), len(unfinalized)) >= maxChecked {
			break
		}
		for n, p := range seg.Placements {
			at := state.ShardAt{Segment: seg.ID, Shard: layout.ShardIndex(n), Generation: p.Generation}
			if p.Device != dev || seg.Lost.Has(at.Shard) || held[at] || !view.Needed(seg) {
				continue
			}
			ref := &pb.ShardRef{Segment: uint64(seg.ID), Shard: uint32(n), Generation: uint32(p.Generation), Device: uint64(dev)}
			switch {
			case seg.State == state.Finalized:
				finalized = append(finalized, ref)
			case len(held) == 0 && (seg.State == state.Open || seg.State == state.Sealed):
				unfinalized = append(unfinalized, ref)
			}
		}
	}
	return finalized, unfinalized
}

// withStanding returns those of a server's shards whose Standing is one of wanted.
func (o *Orphans) withStanding(server uint64, refs []*pb.ShardRef, wanted ...Standing) (list []*pb.ShardRef) {
	o.planner.With(func(p *reconcile.Planner, _ time.Duration) {
		view := o.store.View()
		for _, ref := range refs {
			if slices.Contains(wanted, Classify(view, p, o.alive.Up, layout.ServerID(server), ref)) {
				list = append(list, ref)
			}
		}
	})
	return list
}

// Standing is the status of a shard on a chunk server's disk.
type Standing uint8

// The values of Standing.
const (
	Keep      Standing = iota // it is placed there, or may still be needed
	Orphan                    // no placement can ever refer to it again
	Abandoned                 // a rebuild wrote it, and no task works on its segment
)

// Classify classifies one shard. An outdated shard can never be placed again, because generations
// only grow and deleted segments do not come back. It is still kept until its segment is
// fully redundant without it.
func Classify(view *state.View, p *reconcile.Planner, up func(layout.ServerID) bool, holder layout.ServerID, ref *pb.ShardRef) Standing {
	d, ok := view.Device(layout.DeviceID(ref.GetDevice()))
	if !ok || d.Server != holder {
		return Keep
	}
	id := layout.SegmentID(ref.GetSegment())
	if id == 0 || id > view.LastSegment() {
		return Keep // this id was never allocated: deleting could only do harm
	}
	if cell := view.Cell(); cell.Unknown(id) {
		return Keep // newer than the restored backup: the operator decides
	}
	seg, ok := view.Segment(id)
	if !ok {
		return Orphan
	}
	if int(ref.GetShard()) >= len(seg.Placements) {
		return Keep
	}
	at, generation := seg.Placements[ref.GetShard()], layout.Generation(ref.GetGeneration())
	switch {
	case at.Generation == generation && at.Device == d.ID:
		return Keep
	case p.Rebuilds(id):
		return Keep
	case generation > at.Generation && len(view.Cell().Restored) > 0:
		return Keep // it may have moved after the backup that was restored
	case view.Needed(&seg) && !redundant(view, up, &seg) && !plantedbug.Is(plantedbug.DeletedBeforeProof):
		return Keep
	case generation <= at.Generation:
		return Orphan
	}
	return Abandoned
}

// redundant reports whether a segment has k+m good shards: it is finalized, its data and parity are
// not known to disagree, no shard is marked lost, and each is on an available device.
func redundant(view *state.View, up func(layout.ServerID) bool, seg *state.Segment) bool {
	v, _ := view.Volume(seg.Volume)
	if seg.State != state.Finalized || seg.Lost != 0 || slices.Contains(v.BadParity, seg.ID) {
		return false
	}
	for _, p := range seg.Placements {
		if d, _ := view.Device(p.Device); !view.Serves(p.Device) || !up(d.Server) {
			return false
		}
	}
	return true
}
