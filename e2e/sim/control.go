package sim

import (
	"google.golang.org/protobuf/proto"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// control carries out a call of the leader that changes shards. Each shard has its own result.
func (c *chunkServer) control(request any) (proto.Message, error) {
	var results []*pb.ShardResult
	result := func(what string, ref *pb.ShardRef, err error) {
		c.s.Note(what, uint64(c.number), ref.Segment, uint64(ref.Shard), uint64(errs.KindOf(err)))
		r := &pb.ShardResult{Shard: ref, Kind: uint32(errs.KindOf(err))}
		if err != nil {
			r.Message = err.Error()
		}
		results = append(results, r)
	}
	switch q := request.(type) {
	case *pb.CreateShardsRequest:
		for _, spec := range q.Shards {
			ref := refOf(spec.Shard)
			result("create", spec.Shard, c.store.Create(store.ShardSpec{Key: ref.ShardKey, Generation: ref.Generation, Cell: layout.CellID(spec.Cell),
				Volume: layout.VolumeID(spec.Volume), Epoch: layout.Epoch(spec.Epoch), Geometry: geometryOf(spec.Geometry),
				Length: layout.ShardOffset(spec.Length), Map: spec.Map, Purpose: layout.Purpose(spec.Purpose)}))
		}
		return &pb.CreateShardsReply{Results: results}, nil
	case *pb.FinalizeRequest:
		for _, f := range q.Shards {
			err := c.store.Finalize(refOf(f.Shard), layout.Seq(f.LastSeq), shardSealOf(f.Seal))
			if f.Restored && errs.KindOf(err) == errs.Conflict { // it got a different seal after the backup
				err = c.store.Mend(refOf(f.Shard), layout.Seq(f.LastSeq), shardSealOf(f.Seal))
			}
			c.s.finalized(c, keyOf(f.Shard), err)
			result("finalize", f.Shard, err)
		}
		return &pb.FinalizeReply{Results: results}, nil
	case *pb.DeleteShardsRequest:
		for _, ref := range q.Shards {
			result("delete", ref, c.store.Delete(refOf(ref)))
		}
		return &pb.DeleteShardsReply{Results: results}, nil
	}
	return nil, errs.New(errs.Internal, "", "request %T", request)
}

func keyOf(r *pb.ShardRef) layout.ShardKey {
	return layout.ShardKey{Segment: layout.SegmentID(r.Segment), Shard: layout.ShardIndex(r.Shard)}
}

func refOf(r *pb.ShardRef) frame.ShardRef {
	return frame.ShardRef{ShardKey: keyOf(r), Generation: layout.Generation(r.Generation)}
}

func geometryOf(g *pb.Geometry) layout.Geometry { return layout.Geometry{K: uint8(g.K), M: uint8(g.M)} }

func shardSealOf(s *pb.ShardSeal) stripe.ShardSeal {
	return stripe.ShardSeal{Count: s.Count, Length: layout.ShardOffset(s.Length), Digest: stripe.Digest(s.Digest)}
}

func badShard(ref frame.ShardRef, device layout.DeviceID, kind errs.Kind) *pb.ShardReport {
	return &pb.ShardReport{Kind: uint32(kind),
		Shard: &pb.ShardRef{Segment: uint64(ref.Segment), Shard: uint32(ref.Shard), Generation: uint32(ref.Generation), Device: uint64(device)}}
}
