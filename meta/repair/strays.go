package repair

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxOffered limits the number of segments for which strays are remembered.
const maxOffered = 1 << 16

// strays returns those of a server's shards that moved to it after the backup from which the cell
// was restored. A stray that is wanted comes with the seal to verify it against.
func strays(view *state.View, r *pb.CheckShardsRequest) (list []*pb.StrayShard) {
	for _, ref := range r.GetShards() {
		seg, stray, ok := strayIn(view, layout.ServerID(r.GetServer()), ref)
		if !ok {
			continue
		}
		out := &pb.StrayShard{Shard: ref}
		if wanted(view, &seg, stray) {
			out.Seal = wire.SealOut(&seg.Seal).Shards[stray.Shard]
		}
		list = append(list, out)
	}
	return list
}

// strayIn reports whether a server's shard is a stray, and returns its segment.
func strayIn(view *state.View, holder layout.ServerID, ref *pb.ShardRef) (seg state.Segment, stray state.Stray, ok bool) {
	d, ok := view.Device(layout.DeviceID(ref.GetDevice()))
	if !ok || d.Server != holder || len(view.Cell().Restored) == 0 {
		return seg, stray, false
	}
	at := wire.ShardAt(ref)
	seg, ok = view.Segment(at.Segment)
	stray = state.Stray{Shard: at.Shard, At: state.Placement{Device: d.ID, Generation: at.Generation}}
	return seg, stray, ok && int(ref.GetShard()) < len(seg.Placements) && at.Generation > seg.Placements[at.Shard].Generation
}

// wanted reports whether a stray can be read, and the older shard in its place cannot.
func wanted(view *state.View, seg *state.Segment, stray state.Stray) bool {
	placed := seg.Placements[stray.Shard]
	return seg.State == state.Finalized && stray.At.Generation > placed.Generation && view.Serves(stray.At.Device) &&
		(seg.Lost.Has(stray.Shard) || !view.Serves(placed.Device))
}

// OfferShard adopts a stray that its server has verified. The verification cannot go out of date: a
// seal never changes, and a restored cell removes no shard that is newer than the placed one.
func (o *Orphans) OfferShard(ctx context.Context, r *pb.OfferShardRequest) (*pb.OfferShardReply, error) {
	view, reply := o.store.View(), &pb.OfferShardReply{}
	seg, stray, ok := strayIn(view, layout.ServerID(r.GetServer()), r.GetStray().GetShard())
	if !ok || !wanted(view, &seg, stray) || !proto.Equal(r.GetStray().GetSeal(), wire.SealOut(&seg.Seal).Shards[stray.Shard]) {
		return reply, nil
	}
	ready := o.offers.add(view, &seg, stray)
	if len(ready) == 0 {
		o.store.Log.Info("stray shard not adopted: its server holds another shard of the segment", "segment", seg.ID, "shard", stray.Shard, "device", stray.At.Device)
		return reply, nil
	}
	return reply, o.store.Do(ctx, state.AdoptShards{Segment: seg.ID, Shards: ready})
}

// offers remembers verified strays that wait for another shard to leave their server. Sweeps
// offer them again to a new leader. The zero value is ready.
type offers struct {
	mu      sync.Mutex
	waiting map[layout.SegmentID][]state.Stray // guarded by mu
}

// add adds a stray, and returns those of its segment that can be adopted now.
func (o *offers) add(view *state.View, seg *state.Segment, stray state.Stray) (ready []state.Stray) {
	o.mu.Lock()
	defer o.mu.Unlock()
	outdated := func(s state.Stray) bool { return s.Shard == stray.Shard || !wanted(view, seg, s) }
	all := append(slices.DeleteFunc(o.waiting[seg.ID], outdated), stray)
	delete(o.waiting, seg.ID)
	ready = view.Apart(*seg, all)
	if len(ready) < len(all) {
		if o.waiting == nil || len(o.waiting) == maxOffered {
			o.waiting = map[layout.SegmentID][]state.Stray{}
		}
		o.waiting[seg.ID] = all
	}
	return ready
}
