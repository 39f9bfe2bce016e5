package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// The calls to the metadata leader, and its calls to chunk servers.

// metaCall sends a request of the metadata API to a metadata server. done gets the answer,
// if one comes.
func (s *Sim) metaCall(caller context.Context, from *des.Process, server int, request proto.Message, done func(any, error)) {
	incarnation, at := from.Incarnation, s.meta.replicas[server]
	reply := func(r any, err error) {
		s.net.Send(at.Node, from.Node, des.KindMeta, true, func() {
			if from.Incarnation == incarnation {
				from.Do(func() { done(r, err) })
			}
		})
	}
	s.net.Send(from.Node, at.Node, des.KindMeta, false, func() {
		if t := s.meta.term; s.meta.leader == server {
			if isClient(caller) && s.Chance(copied) {
				t.rt.Go(func() { t.serveForeign(request) })
			}
			t.rt.Go(func() { reply(t.serve(caller, request)) })
		} else {
			reply(nil, simclient.NotLeader{Leader: s.meta.leader})
		}
	})
}

// handler serves one method.
type handler func(caller context.Context, request proto.Message) (any, error)

// handlerOf returns the handler that gRPC would call: XRequest goes to the method X.
func (t *term) handlerOf(request proto.Message) handler {
	return t.handlers[strings.TrimSuffix(string(request.ProtoReflect().Descriptor().Name()), "Request")]
}

func (t *term) serve(caller context.Context, request proto.Message) (any, error) {
	handle := t.handlerOf(request)
	if handle == nil {
		return nil, errs.New(errs.Internal, "", "no method takes a %T", request)
	}
	t.requested(request)
	reply, err := handle(caller, request)
	t.answered(request, reply, err)
	return reply, err
}

// RegisterService implements grpc.ServiceRegistrar.
func (t *term) RegisterService(service *grpc.ServiceDesc, impl any) {
	for _, method := range service.Methods {
		t.handlers[method.MethodName] = func(caller context.Context, request proto.Message) (any, error) {
			return method.Handler(impl, caller, func(in any) error { proto.Merge(in.(proto.Message), request); return nil }, t.server.Confine)
		}
	}
}

// requested remembers the shards that are reported corrupt before their segment is sealed.
func (t *term) requested(request any) {
	q, _ := request.(*pb.ReportShardsRequest)
	for _, r := range q.GetReports() {
		key := keyOf(r.Shard)
		if g, ok := t.m.view().Segment(key.Segment); ok && g.Unsealed() && errs.Kind(r.Kind) == errs.Corrupt && uint64(g.Placements[key.Shard].Device) == r.Shard.Device {
			t.corrupt[g.ID] = t.corrupt[g.ID].With(key.Shard)
		}
	}
}

// checkMarked checks that the shards which requested has recorded are marked lost when their segment is
// finalized.
func (t *term) checkMarked(events []state.Event) {
	for _, e := range events {
		if e, ok := e.(state.SegmentFinalized); ok && t.corrupt[e.Segment] != 0 {
			t.m.s.Rare("a shard reported before its finalization marked lost")
			if g, _ := t.m.view().Segment(e.Segment); t.corrupt[g.ID]&^g.Lost != 0 {
				t.m.s.Fail("segment %d is finalized with lost shards %b, but shards %b were reported corrupt", g.ID, g.Lost, t.corrupt[g.ID])
			}
		}
	}
}

// answered passes the leader's reply to the checkers, and counts rare replies.
func (t *term) answered(request, reply any, err error) {
	s := t.m.s
	switch request.(type) {
	case *pb.CheckShardsRequest:
		r := reply.(*pb.CheckShardsReply)
		for _, ref := range slices.Concat(r.GetLeftovers(), r.GetAbandoned()) {
			s.CheckOrphan(t.m.view(), keyOf(ref))
		}
	case *pb.KeepSessionRequest:
		r, _ := reply.(*pb.KeepSessionReply)
		for _, id := range r.GetVacate() {
			if t.corrupt[layout.SegmentID(id)] != 0 {
				s.Rare("a writer told to vacate a corrupt shard")
			} else {
				s.Rare("a writer told to vacate a segment")
			}
		}
	case *pb.CreateSnapshotsRequest:
		if errs.KindOf(err) == errs.LeaseHeld {
			s.Rare("a snapshot barrier refused")
		}
	case *pb.AnswerBarrierRequest:
		s.Rare("a snapshot barrier answered")
	case *pb.HeartbeatRequest:
		if errs.KindOf(err) == errs.NotFound {
			s.Rare("a server that was given up is asked to register")
		}
	}
}

// connectionTimeout is when a connection on which a message was lost counts as broken.
const connectionTimeout = time.Minute

// chunkConn is the leader's connection to a chunk server. The leader makes no streaming calls.
type chunkConn struct {
	grpc.ClientConnInterface
	t  *term
	to *chunkServer
}

// dial connects to a chunk server, whose address is its number.
func (t *term) dial(addr string) (grpc.ClientConnInterface, error) {
	number, err := strconv.Atoi(addr)
	return chunkConn{t: t, to: t.m.s.chunks[number]}, err
}

// Invoke implements grpc.ClientConnInterface.
func (c chunkConn) Invoke(ctx context.Context, _ string, request, reply any, _ ...grpc.CallOption) (err error) {
	if q, ok := request.(*pb.RebuildShardsRequest); ok {
		return c.rebuild(ctx, q.Shards[0], reply.(*pb.RebuildShardsReply))
	}
	return c.call(ctx, request, reply.(proto.Message))
}

func (c chunkConn) call(ctx context.Context, request any, reply proto.Message) error {
	wait, cancel := c.t.rt.WithTimeout(ctx, connectionTimeout)
	defer cancel()
	var got *simclient.ChunkReply
	var failure error
	err := c.t.rt.Await(wait, func(done func()) {
		c.t.m.s.call(&c.t.on.Process, c.to, request, func(r *simclient.ChunkReply, err error) { got, failure = r, err; done() })
	})
	if err = cmp.Or(err, failure); err == nil && got.Other != nil {
		proto.Merge(reply, got.Other.(proto.Message))
	}
	return err
}

// rebuild is the call of one rebuild. If the leader cancels it, the cancellation reaches the chunk server
// through the network, which may lose it.
func (c chunkConn) rebuild(ctx context.Context, r *pb.RebuildShard, reply *pb.RebuildShardsReply) error {
	s, key, q := c.t.m.s, keyOf(r.Target.Shard), &rebuildShard{request: r}
	s.Note("rebuild", uint64(key.Segment)<<8|uint64(key.Shard), uint64(c.to.id), uint64(r.Target.Shard.Generation))
	view := s.meta.view()
	g, _ := view.Segment(key.Segment)
	old, _ := view.Device(g.Placements[key.Shard].Device)
	defer func() {
		if !c.t.rt.Alive() {
			s.crashedIn[key] = "the leader"
		}
	}()
	err := c.call(ctx, q, reply)
	switch {
	case errors.Is(err, context.Canceled):
		s.Note("recall", uint64(key.Segment)<<8|uint64(key.Shard))
		s.Rare("a rebuild recalled")
		s.net.Send(c.t.on.Node, c.to.Node, des.KindControl, false, q.end)
	case err != nil:
		if !c.to.Up {
			s.Rare("a rebuild that lost its target")
		}
	case reply.Results[0].Result.Kind != 0:
		s.Rare("a rebuild failed: " + errs.Kind(reply.Results[0].Result.Kind).String())
	case r.InPlace:
		s.resumed(key)
		s.Rare("a shard repaired in its place")
	default:
		s.resumed(key)
		s.Rare("a shard rebuilt elsewhere")
		if view.Cell().Rebalancing != 0 && old.State == state.DeviceUp && !g.Lost.Has(key.Shard) {
			s.Rare("a shard moved by a rebalance")
		}
	}
	return err
}
