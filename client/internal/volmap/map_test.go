package volmap

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/transport"
)

// scripted is a cell that returns one view of a 1+1 volume after another.
type scripted struct {
	pb.MetaClient
	views []*pb.OpenVolumeReply
	lists map[layout.ShardKey][]byte
}

type scriptedMeta struct{ c *scripted }

func (m scriptedMeta) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m.c)
}

func (m scriptedMeta) DoWithin(ctx context.Context, _ time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m.c)
}

func (c *scripted) OpenVolume(context.Context, *pb.OpenVolumeRequest, ...grpc.CallOption) (*pb.OpenVolumeReply, error) {
	view := c.views[0]
	if len(c.views) > 1 {
		c.views = c.views[1:]
	}
	return view, nil
}

func (c *scripted) Do(_ context.Context, _ peers.Target, call *transport.Call) error {
	body, err := frame.DecodeList(call.Meta)
	call.Reply.Payload = copy(call.Into[0], c.lists[body.Shard.ShardKey])
	call.ReplyMeta = (&frame.ListReply{}).AppendTo(nil)
	return err
}

func (*scripted) InOrder(*session.Segment, layout.Mask) []layout.ShardIndex {
	return []layout.ShardIndex{1}
}

func (c *scripted) newMap() *Map {
	log := &Log{Session: session.New(task.Real, scriptedMeta{c}, session.Config{}), Shards: c}
	return New(Config{Log: log, Budget: &Budget{Limit: 1 << 30}}, volume)
}

var volume = &pb.Volume{Id: 1, Name: "v"}

// header returns the header of a stripe that writes one block.
func header(id layout.SegmentID, e layout.Epoch, seq layout.Seq, at layout.BlockNumber) *stripe.Header {
	g := layout.Geometry{K: 1, M: 1}
	return &stripe.Header{Volume: 1, Segment: id, Geometry: g, Epoch: e, Seq: seq, Flushed: seq - 1, Offset: layout.ShardOffset(seq-1) * layout.BlockSize,
		Shape: g.ShapeFor(1, seq), Blocks: 1, Ranges: []stripe.Range{{Start: at, Count: 1, Kind: stripe.Write}}, CRCs: make([]uint32, 2)}
}

// view returns a view with one unsealed segment, both of whose shards list the headers.
func (c *scripted) view(headers ...*stripe.Header) *pb.OpenVolumeReply {
	if c.lists == nil {
		c.lists = map[layout.ShardKey][]byte{}
	}
	for _, h := range headers {
		for h.Shard = 0; h.Shard < 2; h.Shard++ {
			key := layout.ShardKey{Segment: h.Segment, Shard: h.Shard}
			c.lists[key] = h.AppendTo(c.lists[key])
		}
	}
	s := &pb.Segment{Id: uint64(headers[0].Segment), Volume: 1, Geometry: &pb.Geometry{K: 1, M: 1}, Placements: []*pb.Placement{{}, {}}}
	return &pb.OpenVolumeReply{Volume: volume, Segments: []*pb.Segment{s}}
}

// While a reader replayed a stripe that was not flushed, its writer died, and the next one
// cut the stripe off and wrote the block again.
func TestAReaderShowsNothingThatWasCutOffWhileItOpened(t *testing.T) {
	c := &scripted{}
	before, after := c.view(header(5, 1, 1, 0)), c.view(header(6, 2, 1, 0))
	after.Cuts = []*pb.Cut{{BeforeEpoch: 2}}
	c.views = []*pb.OpenVolumeReply{after}
	m := c.newMap()
	if err := m.Follow(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	if shown, err := m.Lookup(t.Context(), layout.Range{Count: 1}); err != nil || len(shown) != 1 || shown[0].Place.Segment != 6 {
		t.Errorf("block 0 is %+v, %v; want it in segment 6", shown, err)
	}
}

// While a reader waited for the shards of an open segment, a recovery copied its flushed stripe and cut it off there.
func TestAReaderFindsAFlushedStripeThatARecoveryMovedWhileItOpened(t *testing.T) {
	for _, refresh := range []bool{false, true} {
		c := &scripted{}
		before, after := c.view(header(5, 1, 1, 0)), c.view(header(6, 2, 1, 0))
		before.Segments[0].Epoch, after.Segments[0].Epoch, after.Volume = 1, 2, &pb.Volume{Id: 1, Name: "v", Epoch: 2}
		maps.DeleteFunc(c.lists, func(key layout.ShardKey, _ []byte) bool { return key.Segment == 5 })
		m := c.newMap()
		c.views = []*pb.OpenVolumeReply{after}
		if refresh {
			c.views = []*pb.OpenVolumeReply{before, before, after}
		}
		err := m.Follow(t.Context(), before)
		if refresh && err == nil {
			err = m.update(t.Context(), false)
		}
		if err != nil || m.Applied() != 1 {
			t.Errorf("refresh=%v: the reader has the log up to seq %d, and %v; want seq 1", refresh, m.Applied(), err)
		}
	}
}

func TestAGapBelowAFlushedSeqIsCorruption(t *testing.T) {
	c := &scripted{}
	view := c.view(header(5, 1, 1, 0), header(5, 1, 3, 1))
	c.views = []*pb.OpenVolumeReply{view}
	if err := c.newMap().Follow(t.Context(), view); errs.KindOf(err) != errs.Corrupt {
		t.Errorf("Follow: %v", err)
	}
	if err := c.newMap().LoadForWriting(t.Context(), view, 3); errs.KindOf(err) != errs.Corrupt {
		t.Errorf("LoadForWriting: %v", err)
	}
	m := c.newMap()
	if err := m.LoadPrefix(t.Context(), view); err != nil || m.Applied() != 1 {
		t.Errorf("LoadPrefix: %v", err)
	}
}

func TestAllocatedMergesAcrossWindowsAndIncludesPendingWrites(t *testing.T) {
	const edge = layout.BlockNumber(firstWindow)
	c := &scripted{}
	m := c.newMap()
	if err := m.LoadForWriting(t.Context(), c.view(header(5, 1, 1, 3), header(5, 1, 2, edge-1), header(5, 1, 3, edge)), 3); err != nil {
		t.Fatal(err)
	}
	m.Guarded().Add(*pendingWrite(1, 4, 2, 1))
	var got []layout.Range
	for r, err := range m.Allocated(t.Context(), layout.Range{Count: 1 << 30}) {
		if got = append(got, r); err != nil {
			t.Fatal(err)
		}
	}
	if want := []layout.Range{{Start: 3, Count: 3}, {Start: edge - 1, Count: 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if m.cfg.Budget.total.Load() != m.MemoryBytes() {
		t.Errorf("the budget counts %d of %d bytes", m.cfg.Budget.total.Load(), m.MemoryBytes())
	}
	if m.Close(); m.cfg.Budget.total.Load() != 0 || errs.KindOf(m.Refresh(t.Context())) != errs.Closed {
		t.Errorf("a closed map still works, or holds %d bytes of the budget", m.cfg.Budget.total.Load())
	}
}

// The blocks of a failed write that were cut are in the log. A stripe that moves needs them.
func TestAFailedWriteKeepsItsCutBlocksUntilTheyAreFlushed(t *testing.T) {
	m := (&scripted{}).newMap()
	if err := m.LoadForWriting(t.Context(), &pb.OpenVolumeReply{}, 0); err != nil {
		t.Fatal(err)
	}
	g := m.Guarded()
	g.Add(*pendingWrite(1, 0, 3, 1))
	if err := g.Cut(&write.Stripe{Header: header(5, 1, 1, 0), Pieces: []write.Piece{{Write: 1, Blocks: 1}}}); err != nil {
		t.Fatal(err)
	}
	if g.Done(g.Payload(1), true); g.Payload(1) == nil {
		t.Fatal("a block is in a stripe that is not flushed, and its bytes are gone")
	}
	if g.Flushed(1, func(*write.Stripe) {}); g.Payload(1) != nil {
		t.Error("the bytes are kept though all is flushed")
	}
}

func TestAWriterWhoseSegmentsWereMovedByItsSuccessorLearnsWhy(t *testing.T) {
	inEpoch := func(epoch uint64) *pb.OpenVolumeReply {
		return &pb.OpenVolumeReply{Volume: &pb.Volume{Id: volume.Id, Name: volume.Name, Epoch: epoch}}
	}
	c := &scripted{views: []*pb.OpenVolumeReply{inEpoch(3), inEpoch(4)}}
	m := c.newMap()
	if err := m.LoadForWriting(t.Context(), inEpoch(3), 0); err != nil {
		t.Fatal(err)
	}
	gone := errs.New(errs.NotFound, "", "segment 5 no longer exists")
	if err := m.Reload(t.Context(), gone); err != nil {
		t.Errorf("while it holds the lease: %v", err)
	}
	if err := m.Reload(t.Context(), gone); errs.KindOf(err) != errs.LeaseLost {
		t.Errorf("after another writer: %v, want a lost lease", err)
	}
}
