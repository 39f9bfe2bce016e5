package client

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"strake/client/internal/recovery"
	"strake/client/internal/transport"
	"strake/internal/dial"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/tls"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// oneSegment is a metadata service that has servers for one segment, and then too few.
type oneSegment struct {
	pb.UnimplementedMetaServer
	given atomic.Bool
}

func (m *oneSegment) AllocateSegments(context.Context, *pb.AllocateSegmentsRequest) (*pb.AllocateSegmentsReply, error) {
	if m.given.Swap(true) {
		return nil, pb.ToStatus(errs.New(errs.Frozen, "allocate", "too few servers"))
	}
	return &pb.AllocateSegmentsReply{
		Segments: []*pb.Segment{{Id: 5, Geometry: &pb.Geometry{K: 1, M: 1}, Placements: []*pb.Placement{{Server: 1}, {Server: 2}}}},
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
func (answering) Err() error               { return nil }
func (answering) Close() error             { return nil }

// copyDiscard copies a tail of one stripe to servers that answer so.
func copyDiscard(t *testing.T, answer func() error) ([]stripe.Seal, error) {
	t.Helper()
	at, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	pb.RegisterMetaServer(s, &oneSegment{})
	go s.Serve(at)
	defer s.Stop()
	meta, err := dial.NewMeta(at.Addr().String(), tls.Policy{})
	if err != nil {
		t.Fatal(err)
	}
	defer meta.Close()
	c := &Cell{cfg: Config{transport: answering{answer: answer}}, meta: meta, places: newPlacements(meta), session: &session{}}
	c.shards = newShardServers(c)
	defer c.shards.close()
	discard := &stripe.Header{Seq: 7, Ranges: []stripe.Range{{Count: 1, Kind: stripe.Discard}}}
	return lease{cell: c, volume: 1, epoch: 2}.copyTail(t.Context(), recovery.Plan{Tail: []recovery.Tail{{Header: discard}}}, nil, nil)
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
