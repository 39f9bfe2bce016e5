package session

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/version"
	"strake/proto/pb"
)

// leaderAtLevel opens and closes sessions, and reports the format level that it reads.
type leaderAtLevel struct {
	pb.UnimplementedMetaServer
	level version.Level
}

func (leaderAtLevel) OpenSession(context.Context, *pb.OpenSessionRequest) (*pb.OpenSessionReply, error) {
	return &pb.OpenSessionReply{Session: 1, TtlMs: 10_000, Cell: 1}, nil
}

func (leaderAtLevel) CloseSession(context.Context, *pb.CloseSessionRequest) (*pb.CloseSessionReply, error) {
	return &pb.CloseSessionReply{}, nil
}

func (l leaderAtLevel) Peek(context.Context, *pb.PeekRequest) (*pb.PeekReply, error) {
	return &pb.PeekReply{Reads: uint32(l.level)}, nil
}

func TestDialRefusesALeaderBeforeTheOldestPeer(t *testing.T) {
	for level, want := range map[version.Level]errs.Kind{0: errs.Version, version.OldestPeerLevel - 1: errs.Version, version.OldestPeerLevel: errs.OK} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		pb.RegisterMetaServer(server, leaderAtLevel{level: level})
		go server.Serve(listener)
		defer server.Stop()

		s, err := Dial(t.Context(), listener.Addr().String(), network.Policy{}, 0, Config{})
		if errs.KindOf(err) != want || err != nil && !strings.Contains(errs.HintOf(err), "upgrade") {
			t.Errorf("a leader at level %d: got %v, want %v", level, err, want)
		}
		if err == nil {
			s.Close()
		}
	}
}
