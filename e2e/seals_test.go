package e2e

import (
	"context"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"strake/internal/layout"
	"strake/proto/pb"
)

// sealTap stands between clients and a metadata server and notes each seal of a data
// segment as it passes. The server can't be asked afterwards: it forgets the segments
// that were empty or overwritten.
type sealTap struct {
	address string // for clients
	server  *grpc.ClientConn

	mu    sync.Mutex
	seals map[uint64]sealed // guarded by mu; by segment
}

// sealed is how a segment ended.
type sealed struct {
	volume uint64
	early  bool // with room for a stripe
	empty  bool
}

func newSealTap(t *testing.T, server string) *sealTap {
	t.Helper()
	conn, err := grpc.NewClient(server, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	tap := &sealTap{address: l.Addr().String(), server: conn, seals: map[uint64]sealed{}}
	front := grpc.NewServer(grpc.UnknownServiceHandler(tap.pass))
	var serving sync.WaitGroup
	serving.Go(func() { _ = front.Serve(l) })
	t.Cleanup(func() {
		front.Stop()
		serving.Wait()
		conn.Close()
	})
	return tap
}

// pass hands a call on. An Empty carries any message, as fields that it does not know.
func (s *sealTap) pass(_ any, call grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(call)
	headers, _ := metadata.FromIncomingContext(call.Context())
	ctx := metadata.NewOutgoingContext(call.Context(), headers)
	var request, reply any = &emptypb.Empty{}, &emptypb.Empty{}
	seals := &pb.SealSegmentsRequest{}
	if method == pb.Meta_SealSegments_FullMethodName {
		request = seals
	}
	if err := call.RecvMsg(request); err != nil {
		return err
	}
	for _, seal := range seals.Seals {
		if err := s.note(ctx, seals.Volume, seal); err != nil {
			return err
		}
	}
	if err := s.server.Invoke(ctx, method, request, reply); err != nil {
		return err
	}
	return call.SendMsg(reply)
}

func (s *sealTap) note(ctx context.Context, volume uint64, seal *pb.Seal) error {
	r, err := pb.NewMetaClient(s.server).GetSegments(ctx, &pb.GetSegmentsRequest{Ids: []uint64{seal.Segment}})
	if err != nil || len(r.Segments) == 0 || r.Segments[0].Map { // one that is gone was sealed before
		return err
	}
	longest := uint64(0)
	for _, shard := range seal.Shards {
		longest = max(longest, shard.Length)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seals[seal.Segment] = sealed{volume: volume, early: longest+layout.MaxUnit < r.Segments[0].ShardLength, empty: seal.Count == 0}
	return nil
}

// count tells how many segments of a volume were sealed so far: early, empty, and in all.
func (s *sealTap) count(volume uint64) (early, empty, of int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, was := range s.seals {
		if was.volume != volume {
			continue
		}
		of++
		if was.empty {
			empty++
		}
		if was.early {
			early++
		}
	}
	return early, empty, of
}

// forget begins the count anew, and tells how many seals there were.
func (s *sealTap) forget() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.seals)
	return len(s.seals)
}
