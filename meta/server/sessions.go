package server

import (
	"context"
	"time"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/internal/session"
	"strake/meta/internal/tenancy"
	"strake/meta/internal/wire"
	"strake/meta/state"
	"strake/proto/pb"
)

// OpenSession implements pb.MetaServer.
func (s *Server) OpenSession(ctx context.Context, r *pb.OpenSessionRequest) (*pb.OpenSessionReply, error) {
	result, err := s.store.Propose(ctx, state.OpenSession{ID: state.CommandID(r.GetCommand()), Owner: r.GetOwner(), Janitor: r.GetJanitor(),
		Tenant: tenancy.Of(ctx), ReadOnly: identity.FromContext(ctx).ReadOnly})
	if err != nil {
		return nil, err
	}
	s.issuer.NoteSession(ctx, result.Session)
	return &pb.OpenSessionReply{
		Session: uint64(result.Session), TtlMs: uint32(s.leader.Timing.SessionTTL.Milliseconds()),
		Cell: uint64(s.store.View().Cell().ID), Tenant: tenancy.Of(ctx),
	}, nil
}

// KeepSession implements pb.MetaServer.
func (s *Server) KeepSession(ctx context.Context, r *pb.KeepSessionRequest) (*pb.KeepSessionReply, error) {
	wait := time.Duration(r.GetWaitMs()) * time.Millisecond
	id := layout.SessionID(r.GetSession())
	s.leader.Shares.Stalled(r.GetStalls())
	s.issuer.NoteSession(ctx, id)
	events, err := s.leader.Sessions.Keep(ctx, id, r.GetSeenEvent(), wait)
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	own, ok := view.Session(id)
	if !ok { // its end is applied, but has not reached the table yet
		return nil, session.ErrEnded(id)
	}
	var removed []uint64
	for _, pin := range own.Pins {
		if f, _ := view.SnapshotByID(pin); f.Removed {
			removed = append(removed, uint64(pin))
		}
	}
	vacate := append(s.leader.Reports.ToVacate(view, id), s.names.ToSeal(view, id)...)
	return &pb.KeepSessionReply{RemovedPins: removed, Events: events, Members: s.store.MemberAddresses(), Vacate: wire.SegmentIDsOut(vacate),
		QosChanges: view.VolumeQoSChanges()}, nil
}

// CloseSession implements pb.MetaServer.
func (s *Server) CloseSession(ctx context.Context, r *pb.CloseSessionRequest) (*pb.CloseSessionReply, error) {
	s.leader.Shares.Stalled(r.GetStalls())
	_, err := s.store.Propose(ctx, state.CloseSession{Session: layout.SessionID(r.GetSession())})
	return &pb.CloseSessionReply{}, err
}
