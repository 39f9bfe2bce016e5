package server

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/session"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxBlockedText limits a blocked writer's reason, in bytes.
const maxBlockedText = 1024

// OpenVolume implements pb.MetaServer.
func (s *Server) OpenVolume(ctx context.Context, r *pb.OpenVolumeRequest) (*pb.OpenVolumeReply, error) {
	_, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	var open state.OpenVolume
	view := s.leader.Alive.AwaitReadable(ctx, s.store.View, func(v *state.View) []state.Segment {
		open, err = v.Open(wire.RefIn(r.GetTenant(), r.GetName(), 0))
		// A segment that no writer has received yet holds no stripe, and its shards may not exist.
		open.Segments = slices.DeleteFunc(open.Segments, func(s state.Segment) bool { return s.State == state.Allocated })
		return open.Segments
	})
	if err != nil {
		return nil, err
	}
	return s.openOut(view, &open), nil
}

// AcquireLease implements pb.MetaServer. It returns the volume as of the command, so a retry
// after a lost reply gets the same answer.
func (s *Server) AcquireLease(ctx context.Context, r *pb.AcquireLeaseRequest) (*pb.AcquireLeaseReply, error) {
	cmd := state.AcquireLease{
		ID: state.CommandID(r.GetCommand()), Session: layout.SessionID(r.GetSession()),
		Volume: wire.RefIn(r.GetTenant(), r.GetName(), r.GetVolume()), Force: r.GetForce(),
		Token: r.GetToken(), Resume: r.GetResume(), ResumeSeq: layout.Seq(r.GetResumeSeq()), Files: r.GetFiles(),
	}
	if v, _ := s.store.View().Volume(cmd.Volume.ID); v.Purged {
		cmd.Hidden = r.GetHidden()
	}
	result, err := s.store.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	view := s.leader.Alive.AwaitReadable(ctx, s.store.View, func(*state.View) []state.Segment { return result.Open.Segments })
	return &pb.AcquireLeaseReply{
		Epoch: uint64(result.Epoch), Open: s.openOut(view, result.Open), Clean: result.Open.Clean, Token: result.Open.Volume.Writer.Token,
		LastSeq: uint64(result.Open.LastSeq), NextShardLength: uint64(placement.ShardLength(result.Open.Volume.Segments, view.Cell().ShardLength, 0)),
	}, nil
}

// ReleaseLease implements pb.MetaServer.
func (s *Server) ReleaseLease(ctx context.Context, r *pb.ReleaseLeaseRequest) (*pb.ReleaseLeaseReply, error) {
	_, err := s.store.Propose(ctx, state.ReleaseLease{
		ID: state.CommandID(r.GetCommand()), Session: layout.SessionID(r.GetSession()), Volume: layout.VolumeID(r.GetVolume()),
		Epoch: layout.Epoch(r.GetEpoch()), LastSeq: layout.Seq(r.GetLastSeq()), Abandon: r.GetAbandon(),
	})
	return &pb.ReleaseLeaseReply{}, err
}

// SealSegments implements pb.MetaServer.
func (s *Server) SealSegments(ctx context.Context, r *pb.SealSegmentsRequest) (*pb.SealSegmentsReply, error) {
	seals, err := wire.SealsIn(r.GetSeals())
	if err != nil {
		return nil, err
	}
	_, err = s.store.Propose(ctx, state.SealSegments{
		ID: state.CommandID(r.GetCommand()), Volume: layout.VolumeID(r.GetVolume()), Epoch: layout.Epoch(r.GetEpoch()), Seals: seals,
	})
	return &pb.SealSegmentsReply{}, err
}

// CloseEpoch implements pb.MetaServer.
func (s *Server) CloseEpoch(ctx context.Context, r *pb.CloseEpochRequest) (*pb.CloseEpochReply, error) {
	seals, err := wire.SealsIn(r.GetSeals())
	if err != nil {
		return nil, err
	}
	cmd := state.CloseEpoch{
		ID: state.CommandID(r.GetCommand()), Volume: layout.VolumeID(r.GetVolume()), Epoch: layout.Epoch(r.GetEpoch()),
		Cut: layout.Seq(r.GetCut()), Seals: seals, Undecided: wire.Clip(r.GetUndecided(), state.MaxUndecided),
		AcceptLoss: r.GetAcceptLoss(), AcceptAfter: layout.Seq(r.GetAcceptAfter()),
	}
	if cmd.AcceptLoss {
		cmd.From, cmd.AtUnix = wire.CallerHost(ctx), s.nowUnix()
	}
	_, err = s.store.Propose(ctx, cmd)
	return &pb.CloseEpochReply{}, err
}

// RecordRoot implements pb.MetaServer.
func (s *Server) RecordRoot(ctx context.Context, r *pb.RecordRootRequest) (*pb.RecordRootReply, error) {
	lists, err := wire.SealsIn(r.GetMapLists())
	if err != nil {
		return nil, err
	}
	cmd, err := withCompaction(state.RecordRoot{
		ID: state.CommandID(r.GetCommand()), Volume: layout.VolumeID(r.GetVolume()), Epoch: layout.Epoch(r.GetEpoch()),
		Root: wire.RootIn(r.GetRoot()), MapLists: lists,
		Flat: r.GetFlat(), Retired: wire.SegmentIDsIn(r.GetRetired()), RetiredMap: wire.SegmentIDsIn(r.GetRetiredMap()),
	}, r.GetCompaction())
	if err != nil {
		return nil, err
	}
	result, err := s.store.Propose(ctx, cmd)
	return &pb.RecordRootReply{Retired: wire.SegmentIDsOut(result.Segments)}, err
}

// writerRequest is a request that only a volume's writer may make.
type writerRequest interface {
	GetVolume() uint64
	GetSession() uint64
	GetEpoch() uint64
}

// checkWriter returns the request's volume, if the caller is its writer.
func (s *Server) checkWriter(r writerRequest) (layout.VolumeID, error) {
	volume := layout.VolumeID(r.GetVolume())
	return volume, session.CheckWriter(s.store.View(), volume, layout.SessionID(r.GetSession()), layout.Epoch(r.GetEpoch()))
}

// RequestMove implements pb.MetaServer. A writer calls it for permission to fail over from a server that
// has timed out, because such failovers are rate-limited (see session.MoveBudget). A request to fail over
// from a server that is down, or whose link is faulty, is always granted.
func (s *Server) RequestMove(_ context.Context, r *pb.RequestMoveRequest) (*pb.RequestMoveReply, error) {
	volume, err := s.checkWriter(r)
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	srv, ok := view.Server(layout.ServerID(r.GetServer()))
	if !ok {
		return nil, errs.New(errs.NotFound, "request a move", "chunk server %d is not registered", r.GetServer())
	}
	if !srv.Up || !s.leader.Alive.Present(srv.ID) || s.leader.Links.Faulty(srv.ID) {
		return &pb.RequestMoveReply{Granted: true}, nil
	}
	if retry := s.leader.Moves.Take(s.opts.Runtime.Now(), volume, srv.ID, view); retry > 0 {
		return &pb.RequestMoveReply{RetryMs: uint32(retry.Milliseconds()) + 1}, nil
	}
	return &pb.RequestMoveReply{Granted: true}, nil
}

// AnswerBarrier implements pb.MetaServer.
func (s *Server) AnswerBarrier(_ context.Context, r *pb.AnswerBarrierRequest) (*pb.AnswerBarrierReply, error) {
	volume, err := s.checkWriter(r)
	if err != nil {
		return nil, err
	}
	s.leader.Barriers.Answer(r.GetBarrier(), volume, layout.Epoch(r.GetEpoch()), layout.Seq(r.GetSeq()))
	return &pb.AnswerBarrierReply{}, nil
}

// ReportBlocked implements pb.MetaServer.
func (s *Server) ReportBlocked(_ context.Context, r *pb.ReportBlockedRequest) (*pb.ReportBlockedReply, error) {
	volume, err := s.checkWriter(r)
	if err != nil {
		return nil, err
	}
	s.leader.Blocked.Report(volume, session.Blocked{At: time.Now(), Epoch: layout.Epoch(r.GetEpoch()), Server: layout.ServerID(r.GetServer()),
		Wait: time.Duration(r.GetMs()) * time.Millisecond, Reason: wire.Clip(r.GetReason(), maxBlockedText)})
	return &pb.ReportBlockedReply{}, nil
}
