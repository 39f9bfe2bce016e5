package session

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

const waitingForLeader = "the metadata leader has not answered yet"

// Method is a unary method of the metadata service, such as pb.MetaClient.GetVolume.
type Method[Q, R any] = func(pb.MetaClient, context.Context, Q, ...grpc.CallOption) (R, error)

// Call sends a request on behalf of a caller who waits for it. It prefixes an error with
// op, and reports the call as blocked if it takes a long time.
func Call[Q, R any](ctx context.Context, s *Session, op string, method Method[Q, R], request Q) (R, error) {
	defer s.BeginWait(op, waitingForLeader)()
	reply, err := Do(ctx, s.Meta, method, request)
	return reply, errs.Wrap(err, "%s", op)
}

// Do sends a request to the metadata leader.
func Do[Q, R any](ctx context.Context, meta Meta, method Method[Q, R], request Q) (reply R, err error) {
	err = meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = method(m, ctx, request)
		return err
	})
	return reply, err
}

// DoWithin is Do with a timeout for each attempt.
func DoWithin[Q, R any](ctx context.Context, meta Meta, attempt time.Duration, method Method[Q, R], request Q) (reply R, err error) {
	err = meta.DoWithin(ctx, attempt, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = method(m, ctx, request)
		return err
	})
	return reply, err
}
