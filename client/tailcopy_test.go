package client

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"strake/client/internal/peers"
	"strake/client/internal/recovery"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/stripe"
	"strake/proto/transport"
)

// fewSegments is a metadata service that has servers for some segments, from 5 on, and
// then too few. It closes no epoch.
type fewSegments struct {
	pb.UnimplementedMetaServer
	most           uint64
	given, dropped atomic.Uint64
}

func (m *fewSegments) SealSegments(_ context.Context, r *pb.SealSegmentsRequest) (*pb.SealSegmentsReply, error) {
	for _, s := range r.Seals {
		if s.Segment >= 5 && s.Count == 0 {
			m.dropped.Add(1)
		}
	}
	return &pb.SealSegmentsReply{}, nil
}

func (*fewSegments) CloseEpoch(context.Context, *pb.CloseEpochRequest) (*pb.CloseEpochReply, error) {
	return nil, pb.ToStatus(errs.New(errs.Internal, "close epoch", "nobody knows whether it was done"))
}

func (m *fewSegments) AllocateSegments(context.Context, *pb.AllocateSegmentsRequest) (*pb.AllocateSegmentsReply, error) {
	n := m.given.Add(1)
	if n > m.most {
		return nil, pb.ToStatus(errs.New(errs.Frozen, "allocate", "too few servers"))
	}
	return &pb.AllocateSegmentsReply{
		Segments: []*pb.Segment{{Id: 4 + n, Geometry: &pb.Geometry{K: 1, M: 1}, Placements: []*pb.Placement{{Server: 1}, {Server: 2}}}},
		Servers:  []*pb.ServerAddress{{Server: 1, DataAddress: "1"}, {Server: 2, DataAddress: "2"}},
	}, nil
}

// answering is a transport, and its connection, to servers whose address is their number.
type answering struct {
	transport.Transport
	transport.Conn
	server layout.ServerID
	answer func() error
}

func (a answering) Dial(_ context.Context, addr string, _ frame.HelloBody) (transport.Conn, error) {
	n, err := strconv.Atoi(addr)
	return &answering{server: layout.ServerID(n), answer: a.answer}, err
}

func (a answering) Submit(call *transport.Call) error {
	call.Reply.Incarnation, call.Err = 1, a.answer()
	call.Done(call)
	return nil
}

func (a answering) Peer() frame.HelloReply { return frame.HelloReply{Server: a.server} }
func (answering) Cancel(*transport.Call)   {}
func (answering) Err() error               { return nil }
func (answering) Close() error             { return nil }

// copyDiscard copies a tail of one stripe to servers that answer so.
func copyDiscard(t *testing.T, answer func() error) ([]stripe.Seal, error) {
	t.Helper()
	return leaseAt(t, &fewSegments{most: 1}, answer).copyTail(t.Context(), discardPlan(), nil, nil)
}

func discardPlan() recovery.Plan {
	discard := &stripe.Header{Seq: 7, Ranges: []stripe.Range{{Count: 1, Kind: stripe.Discard}}}
	return recovery.Plan{Tail: []recovery.Tail{{Header: discard}}}
}

// leaseAt gives a lease in a cell whose chunk servers answer so.
func leaseAt(t *testing.T, m pb.MetaServer, answer func() error) lease {
	t.Helper()
	at, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	pb.RegisterMetaServer(s, m)
	go s.Serve(at)
	t.Cleanup(s.Stop)
	meta, err := rpc.NewMeta(at.Addr().String(), network.Policy{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { meta.Close() })
	c := &Cell{session: session.New(task.Real, meta, session.Config{})}
	c.peers = peers.New(c.session, answering{answer: answer}, nil)
	t.Cleanup(c.peers.Close)
	return lease{cell: c, Lease: session.Lease{Session: c.session, Volume: 1, Epoch: 2}}
}

// A recovery that accepts loss goes on without a copy, and must not leave half of one.
func TestATailsCopyThatWasGivenUpIsSealedEmptyThoughNoOtherFollows(t *testing.T) {
	seals, err := copyDiscard(t, func() error { return errs.New(errs.Unavailable, "", "the device failed") })
	if errs.KindOf(err) != errs.Frozen || len(seals) != 1 || seals[0].Segment != 5 || seals[0].Count != 0 {
		t.Errorf("seals %+v (%v), want segment 5 empty, and too few servers", seals, err)
	}
}

func TestATailsCopyWaitsForAnOverloadedServer(t *testing.T) {
	var calls atomic.Int32
	seals, err := copyDiscard(t, func() error {
		if calls.Add(1)%3 != 0 {
			return errs.New(errs.Overloaded, "", "too much waits for the device")
		}
		return nil
	})
	if err != nil || len(seals) != 1 || seals[0].Count != 1 {
		t.Errorf("seals %+v (%v), want one with one stripe", seals, err)
	}
}

func TestARecoveryThatFailsDropsTheCopiesThatCannotCount(t *testing.T) {
	failed := errs.New(errs.Unavailable, "", "the device failed")
	for name, c := range map[string]struct {
		segments, dropped uint64
		answer            error
		cancels           bool
	}{
		"every try fails":         {segments: tailTries, answer: failed, dropped: tailTries},
		"no further segment":      {segments: 2, answer: failed, dropped: 2},
		"the caller gives up":     {segments: tailTries, answer: failed, cancels: true, dropped: 1},
		"the epoch may be closed": {segments: 1, dropped: 0},
	} {
		m := &fewSegments{most: c.segments}
		ctx, cancel := context.WithCancel(t.Context())
		l := leaseAt(t, m, func() error {
			if c.cancels {
				cancel()
			}
			return c.answer
		})
		if err := l.carryOut(ctx, discardPlan(), recovery.Input{}, nil, nil); err == nil || m.dropped.Load() != c.dropped {
			t.Errorf("%s: %d segments sealed empty (%v), want %d and an error", name, m.dropped.Load(), err, c.dropped)
		}
		cancel()
	}
}
