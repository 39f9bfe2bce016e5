package server

import (
	"context"
	"net"

	"strake/internal/errs"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// Peek implements pb.MetaServer.
func (s *Server) Peek(_ context.Context, r *pb.PeekRequest) (*pb.PeekReply, error) {
	return s.opts.Peek(r), nil
}

// Status implements pb.MetaServer.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if tenant := tenancy.Of(ctx); tenant != "" {
		return s.status.Tenant(ctx, view, tenant), nil
	}
	return s.status.Cell(ctx, view), nil
}

// ListEvents implements pb.MetaServer.
func (s *Server) ListEvents(ctx context.Context, r *pb.ListEventsRequest) (*pb.ListEventsReply, error) {
	return &pb.ListEventsReply{Events: s.leader.EventLog.OfTenant(tenancy.Of(ctx), r.GetAfter(), pageOf(r.GetMost()))}, nil
}

// AddMember implements pb.MetaServer.
func (s *Server) AddMember(ctx context.Context, r *pb.AddMemberRequest) (*pb.AddMemberReply, error) {
	if err := checkAddress(r.GetAddress()); err != nil {
		return nil, err
	}
	if err := s.store.CheckJoin(ctx, r.GetAddress()); err != nil {
		return nil, err
	}
	return &pb.AddMemberReply{}, s.opts.Replica.AddMember(ctx, r.GetAddress())
}

// RemoveMember implements pb.MetaServer.
func (s *Server) RemoveMember(ctx context.Context, r *pb.RemoveMemberRequest) (*pb.RemoveMemberReply, error) {
	if err := checkAddress(r.GetAddress()); err != nil {
		return nil, err
	}
	reply := s.issuer.MemberAccess(ctx, r.GetAddress()) // first, because this server may be the one that is removed
	return reply, s.opts.Replica.RemoveMember(ctx, r.GetAddress())
}

func checkAddress(addr string) error {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return errs.New(errs.InvalidArgument, "", "%q is not HOST:PORT", addr)
	}
	return nil
}
