package server

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxOffered bounds the segments of which strays are remembered.
const maxOffered = 1 << 16

// strays gives those of a server's shards that moved to it in the time that a restored
// cell has forgotten, with the seal to prove them by where they are wanted.
func strays(view *state.View, r *pb.CheckShardsRequest) (list []*pb.StrayShard) {
	for _, ref := range r.GetShards() {
		seg, stray, ok := strayIn(view, serverID(r.GetServer()), ref)
		if !ok {
			continue
		}
		out := &pb.StrayShard{Shard: ref}
		if wanted(view, &seg, stray) {
			out.Seal = sealOut(&seg.Seal).Shards[stray.Shard]
		}
		list = append(list, out)
	}
	return list
}

// strayIn tells whether a server's shard is a stray, and of which segment.
func strayIn(view *state.View, holder serverID, ref *pb.ShardRef) (seg state.Segment, stray state.Stray, ok bool) {
	d, ok := view.Device(deviceID(ref.GetDevice()))
	if !ok || d.Server != holder || len(view.Cell().Restored) == 0 {
		return seg, stray, false
	}
	at := shardAt(ref)
	seg, ok = view.Segment(at.Segment)
	stray = state.Stray{Shard: at.Shard, At: state.Placement{Device: d.ID, Generation: at.Generation}}
	return seg, stray, ok && int(ref.GetShard()) < len(seg.Placements) && at.Generation > seg.Placements[at.Shard].Generation
}

// wanted tells whether a stray can be read, and the older shard in its place can't.
func wanted(view *state.View, seg *state.Segment, stray state.Stray) bool {
	placed := seg.Placements[stray.Shard]
	return seg.State == state.Finalized && stray.At.Generation > placed.Generation && view.Serves(stray.At.Device) &&
		(seg.Lost.Has(stray.Shard) || !view.Serves(placed.Device))
}

// OfferShard implements pb.MetaServer. A proof does not go out of date: a seal never
// changes, and nothing removes a shard of a restored cell while it is newer than the placed
// one, which the command compares.
func (s *Server) OfferShard(ctx context.Context, r *pb.OfferShardRequest) (*pb.OfferShardReply, error) {
	view, reply := s.machine.View(), &pb.OfferShardReply{}
	seg, stray, ok := strayIn(view, serverID(r.GetServer()), r.GetStray().GetShard())
	if !ok || !wanted(view, &seg, stray) || !proto.Equal(r.GetStray().GetSeal(), sealOut(&seg.Seal).Shards[stray.Shard]) {
		return reply, nil
	}
	ready := s.offers.add(view, &seg, stray)
	if len(ready) == 0 {
		s.log.Info("stray shard not adopted: its server holds another shard of the segment", "segment", seg.ID, "shard", stray.Shard, "device", stray.At.Device)
		return reply, nil
	}
	return reply, s.do(ctx, state.AdoptShards{Segment: seg.ID, Shards: ready})
}

// offers remembers proved strays that wait for another shard to leave their server. It is
// soft: sweeps offer them again. The zero value is ready.
type offers struct {
	mu      sync.Mutex
	waiting map[layout.SegmentID][]state.Stray // guarded by mu
}

// add takes a stray, and gives those of its segment that can be adopted now.
func (o *offers) add(view *state.View, seg *state.Segment, stray state.Stray) (ready []state.Stray) {
	o.mu.Lock()
	defer o.mu.Unlock()
	outdated := func(s state.Stray) bool { return s.Shard == stray.Shard || !wanted(view, seg, s) }
	all := append(slices.DeleteFunc(o.waiting[seg.ID], outdated), stray)
	delete(o.waiting, seg.ID)
	if ready = view.Apart(*seg, all); len(ready) < len(all) {
		if o.waiting == nil || len(o.waiting) == maxOffered {
			o.waiting = map[layout.SegmentID][]state.Stray{}
		}
		o.waiting[seg.ID] = all
	}
	return ready
}
