package takeover

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// fenceTimeout limits the wait for one server's answer. The server first drains, syncs and lists its shards.
const fenceTimeout = 10 * time.Second

// answer is one server's answer to a fence.
type answer struct {
	server layout.ServerID
	asked  []*pb.ShardRef
	shards map[layout.ShardKey]*recovery.Shard // only those whose list is complete
	absent []layout.SegmentID                  // one for each shard that the server does not have
	err    error
}

// fence shuts older writers out of the unsealed segments, and stores what each shard holds
// in r.in.Segments. It asks all servers at once, and stops waiting for late servers once the answers that
// it has are sufficient. An error means that a newer recovery has fenced a shard.
func (r *recoverer) fence(ctx context.Context) (superseded error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.in.Segments = make([]recovery.Segment, len(r.unsealed))
	r.absent = map[layout.SegmentID]int{}
	byID := map[layout.SegmentID]*recovery.Segment{}
	asked := map[layout.ServerID][]*pb.ShardRef{}
	for i, s := range r.unsealed {
		r.in.Segments[i] = recovery.Segment{ID: s.ID, Epoch: s.Epoch, Geometry: s.Geometry, Shards: make([]recovery.Shard, len(s.Shards))}
		byID[s.ID] = &r.in.Segments[i]
		for j, p := range s.Shards {
			r.in.Segments[i].Shards[j] = recovery.Shard{Server: p.Server, Device: p.Device, Reason: "no answer"}
			asked[p.Server] = append(asked[p.Server], s.RefPB(layout.ShardIndex(j)))
		}
	}
	answers := task.NewResults[answer](r.rt, len(asked))
	for _, server := range slices.Sorted(maps.Keys(asked)) {
		answers.Go(func() answer { return r.fenceServer(ctx, server, asked[server]) })
	}
	var grace recovery.Grace
	for start, missing := r.rt.Now(), len(asked); missing > 0; {
		// The calls end with ctx, so this wait does not need to watch it.
		interval, cancel := r.rt.WithTimeout(context.Background(), recovery.PollInterval)
		for ; missing > 0; missing-- {
			a, err := answers.Next(interval)
			if err != nil {
				break
			}
			switch errs.KindOf(a.err) {
			case errs.Unavailable: // the next attempt may find the server at a new address
				r.Session.Places.Moved(ctx, a.server, layout.SegmentID(a.asked[0].Segment))
			case errs.StaleEpoch:
				superseded = a.err
			}
			a.addTo(byID)
			for _, id := range a.absent {
				r.absent[id]++
			}
		}
		cancel()
		if missing > 0 && grace.Over(r.rt.Now().Sub(start), r.in) {
			break
		}
	}
	return superseded
}

// addTo adds a server's answer to the segments that it has shards of.
func (a answer) addTo(segments map[layout.SegmentID]*recovery.Segment) {
	for _, ref := range a.asked {
		shard := &segments[layout.SegmentID(ref.Segment)].Shards[ref.Shard]
		if listed, ok := a.shards[keyOf(ref)]; ok {
			listed.Server, listed.Device = shard.Server, shard.Device
			*shard = *listed
		} else if a.err != nil {
			shard.Reason = a.err.Error()
		}
	}
}

// fenceServer fences one server's shards and collects their lists, which come in pieces.
func (r *recoverer) fenceServer(ctx context.Context, server layout.ServerID, refs []*pb.ShardRef) answer {
	ctx, cancel := r.rt.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	a := answer{server: server, asked: refs, shards: map[layout.ShardKey]*recovery.Shard{}}
	partial := map[layout.ShardKey]*recovery.Shard{}
	a.err = r.Chunks.Fence(ctx, server, &pb.FenceRequest{Epoch: uint64(r.lease.Epoch), Shards: refs}, func(piece *pb.FenceReply) error {
		key := keyOf(piece.Shard)
		if errs.Kind(piece.Kind) == errs.StaleEpoch {
			return errs.New(errs.StaleEpoch, "", "shard %v is fenced by a newer writer: %s", key, piece.Message)
		}
		shard := partial[key]
		if shard == nil {
			shard = &recovery.Shard{State: recovery.Listed}
			partial[key] = shard
		}
		if piece.Kind != 0 || piece.Wiped {
			shard.State, shard.Reason = recovery.CannotTell, piece.Message
		}
		if errs.Kind(piece.Kind) == errs.NotHere && piece.Done && !piece.Wiped {
			a.absent = append(a.absent, key.Segment)
		}
		for _, s := range piece.Stripes {
			shard.Stripes = append(shard.Stripes, decodeStripe(s))
		}
		if piece.Done {
			a.shards[key] = shard
		}
		return nil
	})
	return a
}

// decodeStripe converts a shard's report on one stripe: it has the stripe, it can read only the header, or it does not
// know.
func decodeStripe(s *pb.FencedStripe) recovery.Stripe {
	out := recovery.Stripe{Seq: layout.Seq(s.Seq)}
	if s.Kind != 0 {
		out.Doubt, out.Reason = true, errs.Kind(s.Kind).String()
	}
	if len(s.Header) == 0 {
		return out
	}
	if h, _, err := stripe.Decode(s.Header); err != nil {
		out.Doubt, out.Reason = true, err.Error()
	} else {
		out.Header = h
	}
	return out
}

func keyOf(r *pb.ShardRef) layout.ShardKey {
	return layout.ShardKey{Segment: layout.SegmentID(r.GetSegment()), Shard: layout.ShardIndex(r.GetShard())}
}
