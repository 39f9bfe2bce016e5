package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/pb"
)

// gate keeps the calls of one connection from waiting for a slow attempt to connect. gRPC would hold them for as
// long as the attempt lasts. Here they wait during its first network.RPCConnectWait, and afterwards fail at once
// with Unavailable, so that they can try another server. The attempt goes on.
type gate struct {
	addr string

	mu       sync.Mutex
	deadline time.Time // guarded by mu: when calls stop waiting for the present attempt; zero if there is none
}

func (g *gate) options() []grpc.DialOption {
	unary := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if err := g.await(ctx, conn); err != nil {
			return err
		}
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, begin grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		if err := g.await(ctx, conn); err != nil {
			return nil, err
		}
		return begin(ctx, desc, conn, method, opts...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// await returns nil once gRPC can send a call, or fail it without waiting. Its errors are gRPC's.
func (g *gate) await(ctx context.Context, conn *grpc.ClientConn) error {
	state := conn.GetState()
	deadline := g.observe(state)
	if !unsettled(state) {
		return nil
	}
	wait, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for unsettled(state) {
		conn.Connect()
		if !conn.WaitForStateChange(wait, state) {
			return g.failure(ctx, deadline)
		}
		state = conn.GetState()
		g.observe(state)
	}
	return nil
}

// unsettled reports whether gRPC holds calls in this state. After a failure it stays in TransientFailure until it
// has a connection.
func unsettled(state connectivity.State) bool {
	return state == connectivity.Idle || state == connectivity.Connecting
}

// observe notes a connection's state, and returns the deadline of its attempt.
func (g *gate) observe(state connectivity.State) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case !unsettled(state):
		g.deadline = time.Time{}
	case state == connectivity.Idle || g.deadline.IsZero():
		g.deadline = time.Now().Add(network.RPCConnectWait)
	}
	return g.deadline
}

// failure returns the error of a call whose wait has ended, by its own context or at the attempt's deadline.
func (g *gate) failure(ctx context.Context, deadline time.Time) error {
	if time.Now().Before(deadline) {
		return status.FromContextError(ctx.Err()).Err()
	}
	return pb.ToStatus(errs.As(network.StillConnecting(g.addr, network.RPCConnectWait), errs.Unavailable, ""))
}
