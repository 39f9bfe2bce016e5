package doctor

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"

	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// fastClock is a metadata server whose clock is a minute ahead.
type fastClock struct{ pb.UnimplementedMetaServer }

func (fastClock) Peek(context.Context, *pb.PeekRequest) (*pb.PeekReply, error) {
	return &pb.PeekReply{NowUnixMs: time.Now().Add(time.Minute).UnixMilli()}, nil
}

func TestSkewIsMeasuredAcrossASlowNetwork(t *testing.T) {
	inBubble(t, "100ms", func(m *fake) {
		n := memnet.New()
		n.Latency = 100 * time.Millisecond
		policy := network.Policy{Network: n}
		l, err := policy.Listen(m.t.Context(), "127.0.0.1:7400")
		must(m.t, err)
		server := grpc.NewServer()
		pb.RegisterMetaServer(server, fastClock{})
		go func() { _ = server.Serve(l) }()
		defer server.Stop()
		m.Cell = AskCell(m.t.Context(), "127.0.0.1:7400", policy)
		m.want("warning clock", "is 1m0s behind that of 127.0.0.1:7400")
	})
}
