package server

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/meta/audit"
	"strake/meta/tenancy"
	"strake/proto/rpcpolicy"
)

// guarded confines a handler to the caller's tenant, protects replicas, and records its calls in the audit log.
// It also warns the caller if the call has created a tenant implicitly.
func (s *Server) guarded(method string, handle grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		before := s.store.View()
		if err := s.issuer.AdmitAfterRestore(ctx); err != nil {
			return nil, err
		}
		reply, err := tenancy.Guard(ctx, s.store, method, req, tenancy.RefuseUnknown(s.store, s.archiveJobs.Standbys.Guard(handle)))
		err = s.audit.Record(ctx, before, tenancy.LogOf(ctx, before), method, req, err)
		policy, _ := rpcpolicy.Of(method)
		if err == nil && policy.Audited() {
			tenancy.AnnounceImplicit(ctx, before, s.store.View(), req)
		}
		return reply, err
	}
}

// Confine is an interceptor that only confines a handler to the caller's tenant. It is for the
// simulator, which has no gRPC server to pass [Server.Options] to.
func (s *Server) Confine(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	return tenancy.Guard(ctx, s.store, info.FullMethod, req, handle)
}

// Refused records a call that the caller's role or certificate does not allow. It does not
// block. Only the leader records refusals, because clients locate the leader before they make other calls.
func (s *Server) Refused(ctx context.Context, method string, err error) {
	s.recordRefusal(ctx, method, nil, err)
}

// recordRefusal is Refused with the call's request, if that has been read.
func (s *Server) recordRefusal(ctx context.Context, method string, request any, err error) {
	if kind := errs.KindOf(err); s.leader.Leading() && (kind == errs.PermissionDenied || kind == errs.Unauthenticated) {
		s.audit.Refused(s.withClaimant(ctx, nil), tenancy.LogOf(ctx, s.store.View()), method, request, err)
	}
}

// WriteRefusals writes the calls that Refused has queued to the audit log, until ctx ends.
func (s *Server) WriteRefusals(ctx context.Context) { s.audit.Run(ctx) }

// recordIssue records a join or a certificate renewal. Followers may serve these calls too.
func (s *Server) recordIssue(ctx context.Context, issue audit.Issue, err error) {
	if err != nil {
		ctx = s.withClaimant(ctx, issue.Tenants)
	}
	s.audit.RecordIssue(ctx, tenancy.LogOf(ctx, s.store.View()), s.leader.Leading(), issue, err)
}

// withClaimant tells the audit log who made a refused call without a valid certificate: the holder of
// a revoked or expired certificate, or of a token for some tenants. A later tenant of the same name does
// not learn of an earlier one's users.
func (s *Server) withClaimant(ctx context.Context, ofToken []string) context.Context {
	caller := network.Caller(ctx)
	if caller.Refusal == nil {
		return ctx
	}
	var c audit.Claimant
	firstIssued := time.Unix(0, 0) // unknown, but the removal of a tenant deletes its tokens
	tenants := ofToken
	if holder, lapsed := identity.LapsedHolder(caller.Refusal); lapsed && len(ofToken) == 0 {
		c.Certificate, tenants, firstIssued = holder.Identity.String(), holder.Tenants, ca.FirstIssued(holder.Leaf())
	}
	if len(ofToken) > 1 { // the entry names them all
		tenants = nil
	}
	for _, name := range tenants {
		if name != identity.AllTenants && tenancy.HasTenant(s.store.View(), []string{name}, firstIssued) {
			c.Tenants = append(c.Tenants, name)
		}
	}
	return audit.WithClaimant(ctx, c)
}
