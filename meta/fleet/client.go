package fleet

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxChunkCalls limits the parallel calls of one operation.
const maxChunkCalls = 32

// Client calls the control API of chunk servers. It has no mutable state.
type Client struct {
	Runtime task.Runtime
	Dial    func(addr string) (grpc.ClientConnInterface, error)
	Timeout time.Duration // timeout of one call that creates, finalizes or deletes shards
}

// Chunk returns the control API of a chunk server.
func (cl *Client) Chunk(view *state.View, id layout.ServerID) (pb.ChunkClient, error) {
	srv, ok := view.Server(id)
	if !ok {
		return nil, errs.New(errs.Unavailable, "", "chunk server %d is not registered", id)
	}
	conn, err := cl.Dial(srv.ControlAddress)
	if err != nil {
		return nil, err
	}
	return pb.NewChunkClient(conn), nil
}

// parallel calls f for 0 to n-1, at most maxChunkCalls at a time, and waits.
func (cl *Client) parallel(n int, f func(i int)) {
	var next atomic.Int64
	group := task.NewGroup(cl.Runtime)
	for range min(n, maxChunkCalls) {
		group.Go(func() error {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				f(int(i - 1))
			}
			return nil
		})
	}
	_ = group.Wait() // no task returns an error
}

// Shard is one shard of a segment, with the server that holds it.
type Shard struct {
	Segment   *state.Segment
	Index     layout.ShardIndex
	Server    layout.ServerID
	Placement state.Placement
}

func (p Shard) ref() *pb.ShardRef {
	return &pb.ShardRef{Segment: uint64(p.Segment.ID), Shard: uint32(p.Index), Generation: uint32(p.Placement.Generation), Device: uint64(p.Placement.Device)}
}

// shardCall asks one chunk server about some shards, and returns a result for each.
type shardCall func(ctx context.Context, c pb.ChunkClient, shards []Shard) ([]*pb.ShardResult, error)

// Failure is a shard for which a call failed.
type Failure struct {
	Shard
	Err      error
	Answered bool // the server reported the error for this specific shard
}

// callAll calls the servers of the shards in parallel, and returns the failures in the
// order of segment and index.
func (cl *Client) callAll(ctx context.Context, view *state.View, shards []Shard, waiting Waiting, call shardCall) []Failure {
	byServer := map[layout.ServerID][]Shard{}
	for _, shard := range shards {
		byServer[shard.Server] = append(byServer[shard.Server], shard)
	}
	ids := slices.Sorted(maps.Keys(byServer))
	failed := make([][]Failure, len(ids))
	cl.callEach(ctx, len(ids), waiting, func(ctx context.Context, i int) {
		failed[i] = cl.callOne(ctx, view, ids[i], byServer[ids[i]], call)
	})
	return slices.SortedFunc(slices.Values(slices.Concat(failed...)), func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Segment.ID, b.Segment.ID), cmp.Compare(a.Index, b.Index))
	})
}

func (cl *Client) callOne(ctx context.Context, view *state.View, id layout.ServerID, list []Shard, call shardCall) []Failure {
	all := func(err error) []Failure {
		var failed []Failure
		for _, p := range list {
			failed = append(failed, Failure{Shard: p, Err: err})
		}
		return failed
	}
	c, err := cl.Chunk(view, id)
	if err != nil {
		return all(err)
	}
	ctx, cancel := cl.Runtime.WithTimeout(ctx, cl.Timeout)
	defer cancel()
	results, err := call(ctx, c, list)
	if err != nil {
		return all(errs.Wrap(pb.FromStatus(err), "chunk server %d", id))
	}
	done := map[layout.ShardKey]*pb.ShardResult{}
	for _, r := range results {
		done[layout.ShardKey{Segment: layout.SegmentID(r.GetShard().GetSegment()), Shard: layout.ShardIndex(r.GetShard().GetShard())}] = r
	}
	var failed []Failure
	for _, p := range list {
		r, ok := done[layout.ShardKey{Segment: p.Segment.ID, Shard: p.Index}]
		switch {
		case !ok:
			failed = append(failed, Failure{Shard: p, Err: errs.New(errs.Unavailable, "", "chunk server %d returned no result for shard %d/%d", id, p.Segment.ID, p.Index)})
		case r.GetKind() != 0:
			err := errs.New(errs.Kind(r.GetKind()), "", "chunk server %d, shard %d/%d: %s", id, p.Segment.ID, p.Index, r.GetMessage())
			failed = append(failed, Failure{Shard: p, Err: err, Answered: true})
		}
	}
	return failed
}

// CreateShards creates the shards of segments, in the space for the given purpose. It skips devices
// that no longer exist.
func (cl *Client) CreateShards(ctx context.Context, view *state.View, segments []state.Segment, purpose layout.Purpose, waiting Waiting) []Failure {
	cell := uint64(view.Cell().ID)
	var shards []Shard
	for i := range segments {
		for n, p := range segments[i].Placements {
			if d, ok := view.Device(p.Device); ok {
				shards = append(shards, Shard{&segments[i], layout.ShardIndex(n), d.Server, p})
			}
		}
	}
	return cl.callAll(ctx, view, shards, waiting, func(ctx context.Context, c pb.ChunkClient, list []Shard) ([]*pb.ShardResult, error) {
		req := &pb.CreateShardsRequest{}
		for _, p := range list {
			seg := p.Segment
			req.Shards = append(req.Shards, &pb.ShardSpec{
				Shard: p.ref(), Volume: uint64(seg.Volume), Epoch: uint64(seg.Epoch), Geometry: wire.GeometryOut(seg.Geometry),
				Length: uint64(seg.ShardLength), Map: seg.Map, Cell: cell, Purpose: uint32(purpose),
			})
		}
		r, err := c.CreateShards(ctx, req)
		return r.GetResults(), err
	})
}

// FinalizeShards sends shards their seals.
func (cl *Client) FinalizeShards(ctx context.Context, view *state.View, shards []Shard) []Failure {
	cell := view.Cell()
	return cl.callAll(ctx, view, shards, AwaitAll, func(ctx context.Context, c pb.ChunkClient, list []Shard) ([]*pb.ShardResult, error) {
		req := &pb.FinalizeRequest{}
		for _, p := range list {
			seal := &p.Segment.Seal
			req.Shards = append(req.Shards, &pb.FinalizeShard{Shard: p.ref(), LastSeq: uint64(seal.Last), Seal: wire.ShardSealOut(&seal.Shards[p.Index]),
				Restored: cell.Older(p.Segment.ID)})
		}
		r, err := c.Finalize(ctx, req)
		return r.GetResults(), err
	})
}

// DeleteShards deletes shards. A shard that does not exist counts as deleted.
func (cl *Client) DeleteShards(ctx context.Context, view *state.View, shards []Shard) []Failure {
	failed := cl.callAll(ctx, view, shards, AwaitAll, func(ctx context.Context, c pb.ChunkClient, list []Shard) ([]*pb.ShardResult, error) {
		req := &pb.DeleteShardsRequest{}
		for _, p := range list {
			req.Shards = append(req.Shards, p.ref())
		}
		r, err := c.DeleteShards(ctx, req)
		return r.GetResults(), err
	})
	return slices.DeleteFunc(failed, func(f Failure) bool {
		kind := errs.KindOf(f.Err)
		return kind == errs.NotHere || kind == errs.NotFound
	})
}

// statusTimeout bounds the call that checks whether a server still runs at its registered address.
const statusTimeout = time.Second

// Statuses returns the status of those servers that answer. It ignores an answer from
// another server that has taken over the address.
func (cl *Client) Statuses(ctx context.Context, view *state.View, ids []layout.ServerID) []*pb.ChunkStatusReply {
	ctx, cancel := cl.Runtime.WithTimeout(ctx, statusTimeout)
	defer cancel()
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	replies := make([]*pb.ChunkStatusReply, len(ids))
	cl.parallel(len(ids), func(i int) {
		if reply, err := cl.Status(ctx, view, ids[i]); err == nil && layout.ServerID(reply.GetServer()) == ids[i] {
			replies[i] = reply
		}
	})
	return slices.DeleteFunc(replies, func(r *pb.ChunkStatusReply) bool { return r == nil })
}

// Status returns the status of whichever server answers at a server's control address.
func (cl *Client) Status(ctx context.Context, view *state.View, id layout.ServerID) (*pb.ChunkStatusReply, error) {
	chunk, err := cl.Chunk(view, id)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "")
	}
	reply, err := chunk.ChunkStatus(ctx, &pb.ChunkStatusRequest{})
	return reply, pb.FromStatus(err)
}
