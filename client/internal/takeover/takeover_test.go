package takeover

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/client/internal/fill"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// cell scripts the failures of a cell whose volume has one unsealed segment, on servers 1
// and 2. The simulation and e2e/inprocess run recoveries against real servers.
type cell struct {
	pb.MetaClient
	segments uint64                                       // that can be allocated before there are too few servers
	call     func() error                                 // answers a data call
	fence    func(context.Context, layout.ServerID) error // nil means the server lists an empty shard
	closing  error                                        // answers CloseEpoch

	mu        sync.Mutex
	allocated uint64
	seals     []uint64 // the stripe count of each sealed segment
	closed    []*pb.CloseEpochRequest
	abandoned bool
}

var errDevice = errs.New(errs.Unavailable, "", "the device failed")

func segment(id uint64) []*pb.Segment {
	return []*pb.Segment{{Id: id, Geometry: &pb.Geometry{K: 1, M: 1}, Placements: []*pb.Placement{{Server: 1}, {Server: 2}}}}
}

func (c *cell) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return call(ctx, c)
}

func (c *cell) DoWithin(ctx context.Context, _ time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return c.Do(ctx, call)
}

func (c *cell) View(context.Context, layout.VolumeName) (*pb.OpenVolumeReply, error) {
	return &pb.OpenVolumeReply{Volume: &pb.Volume{Id: 1, Epoch: 2}, Segments: segment(1)}, nil
}

func (c *cell) Volume(context.Context, layout.VolumeID) (*pb.Volume, error) { return nil, errDevice }

func (c *cell) AcquireLease(ctx context.Context, _ *pb.AcquireLeaseRequest, _ ...grpc.CallOption) (*pb.AcquireLeaseReply, error) {
	view, _ := c.View(ctx, layout.VolumeName{})
	return &pb.AcquireLeaseReply{Epoch: 2, Open: view}, nil
}

func (c *cell) ReleaseLease(_ context.Context, r *pb.ReleaseLeaseRequest, _ ...grpc.CallOption) (*pb.ReleaseLeaseReply, error) {
	c.abandoned = r.Abandon
	return nil, nil
}

func (c *cell) GetSegments(context.Context, *pb.GetSegmentsRequest, ...grpc.CallOption) (*pb.GetSegmentsReply, error) {
	return &pb.GetSegmentsReply{Segments: segment(1)}, nil
}

func (c *cell) AllocateSegments(context.Context, *pb.AllocateSegmentsRequest, ...grpc.CallOption) (*pb.AllocateSegmentsReply, error) {
	if c.allocated++; c.allocated > c.segments {
		return nil, errs.New(errs.Frozen, "allocate", "too few servers")
	}
	return &pb.AllocateSegmentsReply{Segments: segment(1 + c.allocated)}, nil
}

func (c *cell) SealSegments(_ context.Context, r *pb.SealSegmentsRequest, _ ...grpc.CallOption) (*pb.SealSegmentsReply, error) {
	for _, s := range r.Seals {
		c.seals = append(c.seals, uint64(s.Count))
	}
	return nil, nil
}

func (c *cell) CloseEpoch(_ context.Context, r *pb.CloseEpochRequest, _ ...grpc.CallOption) (*pb.CloseEpochReply, error) {
	c.closed = append(c.closed, r)
	return nil, c.closing
}

// chunks is the cell's chunk servers.
type chunks struct{ *cell }

func (c chunks) DoWithin(_ context.Context, _ time.Duration, _ peers.Target, call *transport.Call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	call.Reply.Incarnation = 1
	return c.call()
}

func (c chunks) Fence(ctx context.Context, server layout.ServerID, r *pb.FenceRequest, each func(*pb.FenceReply) error) error {
	if err := c.fence(ctx, server); err != nil {
		return err
	}
	return each(&pb.FenceReply{Shard: r.Shards[0], Done: true})
}

func (c *cell) manager() *Manager {
	coders := &erasure.Set{}
	return &Manager{Session: session.New(task.Real, c, session.Config{}), Catalog: c, Chunks: chunks{c}, Builder: build.New(coders), Coders: coders}
}

// failing returns an answer that is err the first n times, and success afterwards.
func failing(n int, err error) func() error {
	return func() error {
		if n--; n >= 0 {
			return err
		}
		return nil
	}
}

func TestACopyOfTheTailThatFailsIsSealedEmpty(t *testing.T) {
	const always = 1000
	for name, test := range map[string]struct {
		cell            *cell
		cancels, accept bool
		seals           []uint64
		kind            errs.Kind
	}{
		"the second try works":    {cell: &cell{segments: 2, call: failing(1, errDevice)}, seals: []uint64{0, 1}},
		"a server is overloaded":  {cell: &cell{segments: 1, call: failing(9, errs.New(errs.Overloaded, "", "busy"))}, seals: []uint64{1}},
		"every try fails":         {cell: &cell{segments: 9, call: failing(always, errDevice)}, seals: make([]uint64, tailTries), kind: errs.Unavailable},
		"no further segment":      {cell: &cell{segments: 2, call: failing(always, errDevice)}, seals: []uint64{0, 0}, kind: errs.Frozen},
		"loss is accepted":        {cell: &cell{segments: 1, call: failing(always, errDevice)}, accept: true, seals: []uint64{0}},
		"the caller gives up":     {cell: &cell{segments: 9, call: failing(always, errDevice)}, cancels: true, seals: []uint64{0}, kind: errs.Canceled},
		"the epoch may be closed": {cell: &cell{segments: 1, call: failing(0, nil), closing: errDevice}, kind: errs.Unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.cancels {
				cancel()
			}
			m := test.cell.manager()
			r := &recoverer{Manager: m, rt: task.Real, lease: session.Lease{Session: m.Session, Volume: 1, Epoch: 2}}
			if test.accept {
				r.in.Accept = new(layout.Seq)
			}
			discard := &stripe.Header{Seq: 7, Ranges: []stripe.Range{{Count: 1, Kind: stripe.Discard}}}
			err := r.apply(ctx, recovery.Plan{Tail: []recovery.Tail{{Header: discard}}})
			if errs.KindOf(err) != test.kind || !slices.Equal(test.cell.seals, test.seals) {
				t.Errorf("%s: seals with %v stripes and error %v, want %v and %v", name, test.cell.seals, err, test.seals, test.kind)
			}
		})
	}
}

// A flushed stripe is copied too when it follows an incomplete one in its segment. Chunk
// servers refuse a header that calls its own stripe flushed.
func TestTheCopyOfAFlushedStripeHasAValidHeader(t *testing.T) {
	c := &tailCopy{recoverer: &recoverer{lease: session.Lease{Epoch: 2}}, to: &fill.Segment{Segment: &session.Segment{}}}
	c.to.ID, c.to.Geometry = 2, layout.Geometry{K: 1, M: 1}
	plan := recovery.Plan{Flushed: 8}
	for seq := layout.Seq(7); seq <= 10; seq++ {
		plan.Tail = append(plan.Tail, recovery.Tail{Header: &stripe.Header{Volume: 1, Seq: seq, Ranges: []stripe.Range{{Count: 1, Kind: stripe.Discard}}}})
	}
	var flushed []layout.Seq
	for _, h := range c.place(plan) {
		if _, _, err := stripe.Decode(h.AppendTo(nil)); err != nil {
			t.Error(err)
		}
		flushed = append(flushed, h.Flushed)
	}
	if want := []layout.Seq{6, 7, 8, 8}; !slices.Equal(flushed, want) {
		t.Errorf("flushed seqs %v, want %v", flushed, want)
	}
}

func TestATakeoverDoesNotWaitLongForAServerThatItCanDoWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cell{fence: func(ctx context.Context, server layout.ServerID) error {
			if server == 2 {
				<-ctx.Done()
			}
			return ctx.Err()
		}}
		start := time.Now()
		_, err := c.manager().Acquire(t.Context(), &pb.AcquireLeaseRequest{Volume: 1})
		if took := time.Since(start); err != nil || took > time.Second || len(c.closed) != 1 || len(c.closed[0].Seals) != 1 {
			t.Errorf("after %v: %v, commands %v", took, err, c.closed)
		}
	})
}

func TestAFailedTakeoverGivesUpTheLease(t *testing.T) {
	for answer, recorded := range map[error]int{errDevice: 1, errs.New(errs.StaleEpoch, "", "a newer fence"): 0} {
		synctest.Test(t, func(t *testing.T) {
			c := &cell{fence: func(context.Context, layout.ServerID) error { return answer }}
			_, err := c.manager().Acquire(t.Context(), &pb.AcquireLeaseRequest{Volume: 1})
			if errs.KindOf(err) != errs.KindOf(answer) || !c.abandoned || len(c.closed) != recorded || recorded > 0 && c.closed[0].Undecided == "" {
				t.Errorf("servers answer %q: error %v, abandoned %v, commands %v", answer, err, c.abandoned, c.closed)
			}
		})
	}
}
