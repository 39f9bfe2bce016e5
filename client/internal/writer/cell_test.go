package writer

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/peers"
	"strake/client/internal/peers/lateness"
	"strake/client/internal/reader"
	"strake/client/internal/session"
	"strake/client/internal/volmap"
	"strake/client/stats"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// memCell is a metadata service and chunk servers in memory, with one 2+1 volume. The real
// ones meet the writer in e2e/inprocess and e2e/sim.
type memCell struct {
	pb.MetaClient
	budget volmap.Budget
	memory membudget.Budget

	mu       sync.Mutex
	segments []*pb.Segment
	root     *pb.Root
	headers  map[layout.ShardKey]map[layout.Seq][]byte
	units    map[unitKey][]byte
	held     []*transport.Call // syncs without a reply, while holding
	holding  bool
	barriers []layout.Seq // the answers
	last     layout.Seq   // of the last release
	retired  []uint64     // as roots have asked
	// losesSealReplies makes a seal seem to fail after it is recorded.
	losesSealReplies bool
}

type unitKey struct {
	layout.ShardKey
	offset layout.ShardOffset
}

func newMemCell() *memCell {
	return &memCell{budget: volmap.Budget{Limit: 1 << 30}, headers: map[layout.ShardKey]map[layout.Seq][]byte{}, units: map[unitKey][]byte{}}
}

var geometry = &pb.Geometry{K: 2, M: 1}

// memMeta is the session.Meta of a memCell.
type memMeta struct{ c *memCell }

func (m memMeta) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return call(ctx, m.c)
}

func (m memMeta) DoWithin(ctx context.Context, _ time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return m.Do(ctx, call)
}

func (c *memCell) AllocateSegments(_ context.Context, q *pb.AllocateSegmentsRequest, _ ...grpc.CallOption) (*pb.AllocateSegmentsReply, error) {
	r := &pb.AllocateSegmentsReply{}
	for range q.Count {
		s := &pb.Segment{Id: uint64(len(c.segments) + 1), Volume: q.Volume, Epoch: q.Epoch, Geometry: geometry, ShardLength: 64 << 20, Map: q.Map}
		for i := range uint64(3) {
			s.Placements = append(s.Placements, &pb.Placement{Server: i + 1, Device: i + 1, Generation: 1})
		}
		c.segments, r.Segments = append(c.segments, s), append(r.Segments, proto.CloneOf(s))
	}
	return r, nil
}

func (c *memCell) SealSegments(_ context.Context, q *pb.SealSegmentsRequest, _ ...grpc.CallOption) (*pb.SealSegmentsReply, error) {
	for _, s := range q.Seals {
		c.segments[s.Segment-1].Seal = s
	}
	if c.losesSealReplies {
		return nil, errs.New(errs.Unavailable, "", "the reply was lost")
	}
	return &pb.SealSegmentsReply{}, nil
}

func (c *memCell) GetSegments(_ context.Context, q *pb.GetSegmentsRequest, _ ...grpc.CallOption) (*pb.GetSegmentsReply, error) {
	r := &pb.GetSegmentsReply{}
	for _, id := range q.Ids {
		r.Segments = append(r.Segments, proto.CloneOf(c.segments[id-1]))
	}
	return r, nil
}

func (c *memCell) RecordRoot(_ context.Context, q *pb.RecordRootRequest, _ ...grpc.CallOption) (*pb.RecordRootReply, error) {
	c.root = q.Root
	c.retired = append(c.retired, q.Retired...)
	return &pb.RecordRootReply{}, nil
}

func (c *memCell) AnswerBarrier(_ context.Context, q *pb.AnswerBarrierRequest, _ ...grpc.CallOption) (*pb.AnswerBarrierReply, error) {
	c.barriers = append(c.barriers, layout.Seq(q.Seq))
	return &pb.AnswerBarrierReply{}, nil
}

func (c *memCell) ReleaseLease(_ context.Context, q *pb.ReleaseLeaseRequest, _ ...grpc.CallOption) (*pb.ReleaseLeaseReply, error) {
	c.last = layout.Seq(q.LastSeq)
	return &pb.ReleaseLeaseReply{}, nil
}

func (c *memCell) Submit(_ context.Context, _ peers.Target, call *transport.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call.Err, call.Reply.Incarnation = nil, 1
	if call.Request.Kind == frame.Sync && c.holding {
		c.held = append(c.held, call)
		return
	}
	if call.Request.Kind == frame.Append {
		body, err := frame.DecodeAppend(call.Meta)
		must(err)
		h, _, err := stripe.Decode(body.Header)
		must(err)
		key := body.Shard.ShardKey
		if c.headers[key] == nil {
			c.headers[key] = map[layout.Seq][]byte{}
		}
		c.headers[key][h.Seq] = bytes.Clone(body.Header)
		c.units[unitKey{key, h.Offset}] = bytes.Join(call.Payload, nil)
	}
	go call.Done(call)
}

// holdSyncs withholds the replies to syncs, or sends those that it withheld.
func (c *memCell) holdSyncs(hold bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holding = hold; !hold {
		for _, call := range c.held {
			go call.Done(call)
		}
		c.held = nil
	}
}

func (c *memCell) Do(_ context.Context, _ peers.Target, call *transport.Call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	body, err := frame.DecodeList(call.Meta)
	headers := c.headers[body.Shard.ShardKey]
	for _, seq := range slices.Sorted(maps.Keys(headers)) {
		call.Reply.Payload += copy(call.Into[0][call.Reply.Payload:], headers[seq])
	}
	call.ReplyMeta = (&frame.ListReply{}).AppendTo(nil)
	return err
}

func (*memCell) InOrder(*session.Segment, layout.Mask) []layout.ShardIndex {
	return []layout.ShardIndex{2}
}

func (*memCell) Judge(lateness.Request, layout.TenantID, time.Time) peers.Verdict {
	return peers.Verdict{NotBefore: time.Hour}
}

func (*memCell) ConnectError(layout.ServerID) error                    { return nil }
func (*memCell) NoteReply(layout.Class, *frame.Reply, time.Time)       {}
func (*memCell) Unresponsive(context.Context, layout.ServerID) bool    { return false }
func (*memCell) Ended(lateness.Request, frame.Reply, error, time.Time) {}
func (*memCell) Abandoned(lateness.Request, time.Time)                 {}
func (*memCell) SuspectServers(time.Time) (_, _ []layout.ServerID)     { return nil, nil }

// fetch reads an extent from the data shards.
func (c *memCell) fetch(_ context.Context, dst []byte, e extent.Extent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range e.Count {
		shard, block := e.Place.Shape.Locate(layout.BlockCount(e.Place.Index) + i)
		unit := c.units[unitKey{layout.ShardKey{Segment: e.Place.Segment, Shard: shard}, e.Place.Offset}]
		copy(dst[i.Bytes():], unit[block.Bytes():][:layout.BlockSize])
	}
	return nil
}

// readBlocks reads whole blocks as a map resolves them.
func (c *memCell) readBlocks(ctx context.Context, m *volmap.Map, buf []byte, first layout.BlockNumber) error {
	var plan reader.Plan
	clear(buf)
	err := m.Resolve(ctx, &plan, layout.Range{Start: first, Count: layout.Blocks(int64(len(buf)))})
	for _, part := range plan.Copies {
		copy(buf[part.At:], part.Data)
		part.Buf.Release()
	}
	for _, p := range plan.Pieces {
		must(c.fetch(ctx, buf[p.At:], p.Extent))
	}
	return err
}

// open replays the log and starts a writer, which is aborted at the end of the test.
func (c *memCell) open(t *testing.T, epoch layout.Epoch) *Writer {
	t.Helper()
	c.mu.Lock()
	view := proto.CloneOf(&pb.OpenVolumeReply{Volume: &pb.Volume{Id: 1, Name: "v", SizeBytes: 1 << 40, Geometry: geometry}, Root: c.root, Segments: c.segments})
	last := c.last
	c.mu.Unlock()
	s := session.New(task.Real, memMeta{c}, session.Config{})
	m := volmap.New(volmap.Config{Log: &volmap.Log{Session: s, Shards: c}, Budget: &c.budget, ReadPage: c.fetch}, view.Volume)
	if err := m.LoadForWriting(t.Context(), view, last); err != nil {
		t.Fatal(err)
	}
	w := New(Config{Class: func() layout.Class { return layout.ClassDefault },
		Lease: session.Lease{Session: s, Volume: 1, Epoch: epoch}, View: view, LastSeq: last, Map: m,
		Peers: c, Shared: NewShared(build.New(&erasure.Set{}), nil, 2), Buffers: &buffer.Pool{}, Stats: &stats.Recorder{},
		ReadBlocks: func(ctx context.Context, buf []byte, first layout.BlockNumber) error {
			return c.readBlocks(ctx, m, buf, first)
		},
		MemoryCap: 4 << 20, Budget: &c.memory, MapHeaders: 1 << 20, CloseHeaders: 512})
	t.Cleanup(func() {
		w.Abort(errs.New(errs.Closed, "", "the test is over"))
		w.Wait()
		m.Close()
	})
	return w
}
