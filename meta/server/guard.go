package server

import (
	"context"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/meta/internal/audit"
	"strake/meta/internal/tenancy"
)

// guarded confines a handler to the caller's tenant, and records its calls in the audit log.
func (s *Server) guarded(method string, handle grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		before := s.store.View()
		reply, err := tenancy.Guard(ctx, s.store, method, req, handle)
		return reply, s.audit.Record(ctx, before, tenancy.LogOf(ctx, before), method, req, err)
	}
}

// Confine is an interceptor that only confines a handler to the caller's tenant. It is for the
// simulator, which has no gRPC server to take [Server.Options].
func (s *Server) Confine(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	return tenancy.Guard(ctx, s.store, info.FullMethod, req, handle)
}

// Refused records a call that the caller's role or certificate does not allow. It does not
// block. Only the leader records; clients find it before they make other calls.
func (s *Server) Refused(ctx context.Context, method string, err error) {
	s.recordRefusal(ctx, method, nil, err)
}

// recordRefusal is Refused with the call's request, if that has been read.
func (s *Server) recordRefusal(ctx context.Context, method string, request any, err error) {
	if kind := errs.KindOf(err); s.leader.Leading() && (kind == errs.PermissionDenied || kind == errs.Unauthenticated) {
		s.audit.Refused(ctx, tenancy.LogOf(ctx, s.store.View()), method, request, err)
	}
}

// WriteRefusals writes the calls that Refused has taken to the audit log, until ctx ends.
func (s *Server) WriteRefusals(ctx context.Context) { s.audit.Run(ctx) }

// recordIssue records a join or a renewal. Any server may serve those.
func (s *Server) recordIssue(ctx context.Context, issue audit.Issue, err error) {
	s.audit.RecordIssue(ctx, tenancy.LogOf(ctx, s.store.View()), s.leader.Leading(), issue, err)
}
