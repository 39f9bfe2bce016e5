package server

import (
	"context"
	"slices"
	"time"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/qos/objective"
	"strake/meta/repair"
	"strake/meta/session"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/meta/wire"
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
		Cell: uint64(s.store.View().Cell().ID), Tenant: tenancy.Of(ctx), Objectives: objective.Objectives(s.store.View()),
		Term: s.leader.Sessions.Term(),
	}, nil
}

// KeepSession implements pb.MetaServer.
func (s *Server) KeepSession(ctx context.Context, r *pb.KeepSessionRequest) (*pb.KeepSessionReply, error) {
	wait := time.Duration(r.GetWaitMs()) * time.Millisecond
	id := layout.SessionID(r.GetSession())
	s.leader.Shares.Stalled(r.GetStalls())
	s.leader.Objectives.Clients.Report(s.store.Runtime.Now(), s.store.View(), id, r.GetCalls())
	s.issuer.NoteSession(ctx, id)
	s.upgrade.Clients.Renewed(ctx, r, s.store.Runtime.Now())
	events, err := s.leader.Sessions.Keep(ctx, id, r.GetSeenEvent(), wait)
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	own, ok := view.Session(id)
	if !ok { // the session has ended in the state, but not yet in the session table
		return nil, session.ErrEnded(id)
	}
	var removed []uint64
	for _, pin := range own.Pins {
		if f, _ := view.SnapshotByID(pin); f.Removed {
			removed = append(removed, uint64(pin))
		}
	}
	vacate := slices.Concat(repair.ToVacateOrLeave(view, id, &s.leader.Reports, s.leader.Allocator.ShouldLeave),
		s.names.ToSeal(view, id), s.leader.Vacating.Of(view, id))
	return &pb.KeepSessionReply{RemovedPins: removed, Events: events, Members: s.store.MemberAddresses(), Vacate: wire.SegmentIDsOut(vacate),
		QosChanges: view.VolumeQoSChanges(), Objectives: objective.Objectives(view), Term: s.leader.Sessions.Term()}, nil
}

// CloseSession implements pb.MetaServer.
func (s *Server) CloseSession(ctx context.Context, r *pb.CloseSessionRequest) (*pb.CloseSessionReply, error) {
	s.leader.Shares.Stalled(r.GetStalls())
	s.leader.Objectives.Clients.Report(s.store.Runtime.Now(), s.store.View(), layout.SessionID(r.GetSession()), r.GetCalls())
	_, err := s.store.Propose(ctx, state.CloseSession{Session: layout.SessionID(r.GetSession())})
	return &pb.CloseSessionReply{}, err
}
