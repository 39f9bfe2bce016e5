package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/repair"
	"strake/meta/state"
	"strake/proto/pb"
)

// ReportShards implements pb.MetaServer.
func (s *Server) ReportShards(ctx context.Context, r *pb.ReportShardsRequest) (*pb.ReportShardsReply, error) {
	if len(r.GetReports()) > repair.MaxReports {
		return nil, errs.New(errs.TooLarge, "report shards", "%d reports, at most %d", len(r.GetReports()), repair.MaxReports)
	}
	s.leader.Slow.Reported(s.store.View(), layout.SessionID(r.GetSession()), r.GetDevices())
	return &pb.ReportShardsReply{}, s.leader.Shards.Report(ctx, r)
}

// CheckShards implements pb.MetaServer.
func (s *Server) CheckShards(ctx context.Context, r *pb.CheckShardsRequest) (*pb.CheckShardsReply, error) {
	return s.leader.Orphans.CheckShards(ctx, r)
}

// OfferShard implements pb.MetaServer.
func (s *Server) OfferShard(ctx context.Context, r *pb.OfferShardRequest) (*pb.OfferShardReply, error) {
	return s.leader.Orphans.OfferShard(ctx, r)
}

// RebuildStatus implements pb.MetaServer.
func (s *Server) RebuildStatus(ctx context.Context, _ *pb.RebuildStatusRequest) (*pb.RebuildStatusReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return s.status.Rebuilds(view), nil
}

// Rebalance implements pb.MetaServer.
func (s *Server) Rebalance(ctx context.Context, r *pb.RebalanceRequest) (*pb.RebalanceReply, error) {
	var err error
	switch r.GetChange() {
	case pb.RebalanceRequest_NONE:
	case pb.RebalanceRequest_START, pb.RebalanceRequest_STOP:
		err = s.store.Do(ctx, state.Rebalance{ID: state.CommandID(r.GetCommand()), On: r.GetChange() == pb.RebalanceRequest_START})
		s.leader.Wake()
	default:
		err = errs.New(errs.InvalidArgument, "rebalance", "unknown change %d", r.GetChange())
	}
	if err != nil {
		return nil, err
	}
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return s.status.Rebalance(view), nil
}
