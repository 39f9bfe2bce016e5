package simclient

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	attemptTimeout = 2 * time.Second
	// roundPause is the wait after all metadata servers were tried without success.
	roundPause = 100 * time.Millisecond
)

// metaConn carries metadata calls over the simulated network. It implements session.Meta in
// place of rpc.Meta, whose connections are gRPC's.
type metaConn struct {
	grpc.ClientConnInterface // no call uses a stream
	*Client
	leader int // the server that answered last
}

func (m *metaConn) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return m.DoWithin(ctx, attemptTimeout, call)
}

func (m *metaConn) DoWithin(ctx context.Context, timeout time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return m.do(ctx, timeout, func(ctx context.Context, to metaServer) error { return call(ctx, pb.NewMetaClient(to)) })
}

// Invoke implements grpc.ClientConnInterface, for the leader's other services.
func (m *metaConn) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	return m.do(ctx, attemptTimeout, func(ctx context.Context, to metaServer) error { return to.Invoke(ctx, method, request, reply) })
}

func (m *metaConn) do(ctx context.Context, timeout time.Duration, call func(context.Context, metaServer) error) error {
	servers := m.world.MetaServers()
	for at, tries := m.leader, 1; ; tries++ {
		attempt, cancel := m.WithTimeout(ctx, timeout)
		err := call(attempt, metaServer{Client: m.Client, number: at})
		cancel()
		next := (at + 1) % servers
		switch redirect, redirected := err.(NotLeader); {
		case err == nil:
			m.leader = at
			return nil
		case redirected && redirect.Leader >= 0 && redirect.Leader != at:
			next = redirect.Leader
		case errs.KindOf(err) == errs.Deadline:
			m.leader = next
		case !redirected && errs.KindOf(err) != errs.NotLeader && errs.KindOf(err) != errs.Unavailable:
			return err
		}
		if ctx.Err() != nil || tries%max(servers, 2) == 0 && m.Sleep(ctx, roundPause) != nil {
			return errs.New(errs.Unavailable, "", "metadata service: %v", err)
		}
		at = next
	}
}

// metaServer is the connection to one metadata server. The service has no streams.
type metaServer struct {
	grpc.ClientConnInterface
	*Client
	number int
}

// Invoke copies both messages, because the network may deliver them late or twice.
func (s metaServer) Invoke(ctx context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	answer, err := await(ctx, s.Client, func(done func(any, error)) { s.world.Meta(s.number, proto.Clone(request.(proto.Message)), done) })
	if q, ok := request.(*pb.RequestMoveRequest); ok {
		move, _ := answer.(*pb.RequestMoveReply)
		s.moveRefused[layout.ServerID(q.Server)] = !move.GetGranted()
		if err == nil && !move.Granted {
			s.watch.Rare("a move by time-out refused for budget")
		}
	}
	if err == nil {
		proto.Merge(reply.(proto.Message), answer.(proto.Message))
	}
	return err
}

// await sends a request and blocks until its first reply, or until ctx ends.
func await[R any](ctx context.Context, c *Client, send func(done func(R, error))) (reply R, err error) {
	answered := false
	waitErr := c.Await(ctx, func(wake func()) {
		send(func(r R, e error) {
			if !answered {
				answered, reply, err = true, r, e
				wake()
			}
		})
	})
	answered = true // a reply that arrives from now on is ignored
	if waitErr != nil {
		err = errs.Wrap(waitErr, "wait for a reply")
	}
	return reply, err
}
