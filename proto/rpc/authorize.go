package rpc

import (
	"context"
	"path"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpcpolicy"
)

// ServerOptions authorize each call by the caller's role, and put the caller into the handler's context for
// identity.FromContext. Each refusal is passed to the callbacks in refused, which must not block.
//
// A call is refused before its request is read, unless it is for the metadata service and its caller has a valid certificate.
// The last interceptor refuses such a call, so that an earlier one can record its arguments.
func ServerOptions(policy network.Policy, refused ...func(ctx context.Context, method string, err error)) []grpc.ServerOption {
	report := func(ctx context.Context, method string, err error) {
		for _, f := range refused {
			f(identity.NewContext(ctx, network.Caller(ctx).Peer.Identity), method, err)
		}
	}
	admit := func(ctx context.Context, call *tap.Info) (context.Context, error) {
		admitted, err := authorize(ctx, call)
		if err == nil {
			return admitted, nil
		}
		caller, refusal := network.Caller(ctx), pb.FromStatus(err)
		if row, _ := rpcpolicy.Of(call.FullMethodName); row.Server == identity.Meta && caller.Refusal == nil && caller.Peer.Leaf() != nil {
			return rpcpolicy.WithRefusal(identity.NewContext(ctx, caller.Peer.Identity), refusal), nil
		}
		report(ctx, call.FullMethodName, refusal)
		return nil, err
	}
	unary := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if err := rpcpolicy.Refusal(ctx); err != nil {
			report(ctx, info.FullMethod, err)
			return nil, pb.ToStatus(err)
		}
		return handle(ctx, request)
	}
	stream := func(server any, s grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		if err := rpcpolicy.Refusal(s.Context()); err != nil {
			report(s.Context(), info.FullMethod, err)
			return pb.ToStatus(err)
		}
		return handle(server, s)
	}
	return append(policy.ServerOptions(), grpc.InTapHandle(admit), grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream))
}

func authorize(ctx context.Context, call *tap.Info) (context.Context, error) {
	caller := network.Caller(ctx)
	row, known := rpcpolicy.Of(call.FullMethodName)
	switch {
	case caller.Peer.ReadOnly && !row.Reads() && caller.Peer.Is(row.Callers) && row.Callers != rpcpolicy.Anyone:
		return nil, pb.ToStatus(identity.ErrReadOnly(caller.Peer.Identity))
	case caller.Peer.Is(row.Callers), row.Callers == rpcpolicy.Anyone:
		if !caller.Begin(ctx) {
			return nil, status.Error(codes.Unavailable, "one call at a time without a certificate")
		}
		return identity.NewContext(ctx, caller.Peer.Identity), nil
	case caller.Refusal != nil:
		return nil, pb.ToStatus(caller.Refusal)
	case !known: // uses gRPC's own wording, so that a newer client recognizes an older server
		return nil, status.Errorf(codes.Unimplemented, "unknown method %.100s", call.FullMethodName)
	}
	return nil, pb.ToStatus(errs.New(errs.PermissionDenied, "", "%s may not call %s", caller.Peer, path.Base(call.FullMethodName)).
		WithHint("use credentials with the role %s", row.Callers))
}

// serverCheck stops a call before it is sent to a server of the wrong role.
type serverCheck struct{}

// GetRequestMetadata implements credentials.PerRPCCredentials. It adds nothing.
func (serverCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	call, _ := credentials.RequestInfoFromContext(ctx)
	server, _ := call.AuthInfo.(network.AuthInfo)
	if want, _ := rpcpolicy.Of(call.Method); !server.Peer.Is(want.Server) {
		return nil, pb.ToStatus(errs.New(errs.Unauthenticated, "", "the server is %s, and its role should be %s", server.Peer, want.Server))
	}
	return nil, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (serverCheck) RequireTransportSecurity() bool { return false }
