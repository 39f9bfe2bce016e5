package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
)

// Leader returns a connection for the generated client of any service of the metadata
// servers. Its calls find the leader and retry as [Meta.Do] does, and return typed errors.
// It does not support streams.
func (m *Meta) Leader() grpc.ClientConnInterface { return m.LeaderWithin(attemptTimeout) }

// LeaderWithin is Leader with another bound for one attempt.
func (m *Meta) LeaderWithin(attempt time.Duration) grpc.ClientConnInterface {
	return leaderConn{m, attempt}
}

type leaderConn struct {
	meta    *Meta
	attempt time.Duration
}

// Invoke implements grpc.ClientConnInterface.
func (c leaderConn) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	return c.meta.do(ctx, c.attempt, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return conn.Invoke(ctx, method, req, reply, opts...)
	})
}

// NewStream implements grpc.ClientConnInterface.
func (leaderConn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errs.New(errs.Internal, "call "+method, "a stream cannot be retried at another server")
}
