package session

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/pb"
)

// leaderOfVersion opens and closes sessions, and reports a version.
type leaderOfVersion struct {
	pb.UnimplementedMetaServer
	version string
}

func (leaderOfVersion) OpenSession(context.Context, *pb.OpenSessionRequest) (*pb.OpenSessionReply, error) {
	return &pb.OpenSessionReply{Session: 1, TtlMs: 10_000, Cell: 1}, nil
}

func (leaderOfVersion) CloseSession(context.Context, *pb.CloseSessionRequest) (*pb.CloseSessionReply, error) {
	return &pb.CloseSessionReply{}, nil
}

func (l leaderOfVersion) Peek(context.Context, *pb.PeekRequest) (*pb.PeekReply, error) {
	return &pb.PeekReply{Version: l.version}, nil
}

func TestDialRefusesALeaderBeforeTheOldestPeer(t *testing.T) {
	for version, want := range map[string]errs.Kind{"0.5.0": errs.Version, "0.6.0": errs.OK} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		pb.RegisterMetaServer(server, leaderOfVersion{version: version})
		go server.Serve(listener)
		defer server.Stop()

		s, err := Dial(t.Context(), listener.Addr().String(), network.Policy{}, 0, Config{})
		if errs.KindOf(err) != want || err != nil && !strings.Contains(errs.HintOf(err), "upgrade") {
			t.Errorf("a leader of release %s: got %v, want %v", version, err, want)
		}
		if err == nil {
			s.Close()
		}
	}
}
