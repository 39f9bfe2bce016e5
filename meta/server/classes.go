package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/qos/share"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// ListClasses implements pb.MetaServer.
func (s *Server) ListClasses(ctx context.Context, _ *pb.ListClassesRequest) (*pb.ListClassesReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.ListClassesReply{Classes: wire.ClassesOut(view), Version: view.QoSChanged()}, nil
}

// SetClass implements pb.MetaServer.
func (s *Server) SetClass(ctx context.Context, r *pb.SetClassRequest) (*pb.SetClassReply, error) {
	record, err := wire.ClassRecordIn(r.GetClass())
	if err != nil {
		return nil, err
	}
	if err := record.Class().Params.CheckLimit(); err != nil {
		return nil, errs.Wrap(err, "set class %s", record.Name)
	}
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	was, _ := view.ClassByName(record.Name) // the state machine refuses an unknown class
	if was.Enforce && record.SLONs != 0 && !r.GetStopEnforcing() {
		record.Enforce = true
	}
	cmd := state.SetClass{ID: state.CommandID(r.GetCommand()), Class: record, Add: r.GetAdd(), Seen: r.GetClass().GetChanged()}
	if !record.Reserved().IsZero() {
		if err := s.leader.Shares.AdmitClass(ctx, &cmd); err != nil {
			return nil, err
		}
	}
	if err := s.store.Do(ctx, cmd); err != nil {
		return nil, err
	}
	now, err := s.store.View().ClassByName(record.Name)
	if err != nil {
		return nil, err
	}
	return &pb.SetClassReply{Class: wire.ClassOut(now)}, nil
}

// RemoveClass implements pb.MetaServer.
func (s *Server) RemoveClass(ctx context.Context, r *pb.RemoveClassRequest) (*pb.RemoveClassReply, error) {
	return &pb.RemoveClassReply{}, s.store.Do(ctx, state.RemoveClass{ID: state.CommandID(r.GetCommand()), Name: r.GetName()})
}

// Reserve implements pb.MetaServer.
func (s *Server) Reserve(ctx context.Context, r *pb.ReserveRequest) (*pb.ReserveReply, error) {
	return s.leader.Shares.Reserve(ctx, r, !identity.FromContext(ctx).ActsForAll())
}

// RenewReservation implements pb.MetaServer.
func (s *Server) RenewReservation(ctx context.Context, r *pb.RenewReservationRequest) (*pb.RenewReservationReply, error) {
	ttl, err := share.TTLIn(r.GetTtlMs())
	if err != nil {
		return nil, err
	}
	if err := s.store.Do(ctx, state.RenewReservation{ID: state.CommandID(r.GetCommand()), Job: r.GetJob(), TTLNs: int64(ttl)}); err != nil {
		return nil, err
	}
	view := s.store.View()
	got, err := view.Reservation(r.GetJob())
	if err != nil {
		return nil, err
	}
	return &pb.RenewReservationReply{Reservation: s.leader.Shares.ReservationOut(view, got)}, nil
}

// EndReservation implements pb.MetaServer.
func (s *Server) EndReservation(ctx context.Context, r *pb.EndReservationRequest) (*pb.EndReservationReply, error) {
	return &pb.EndReservationReply{}, s.store.Do(ctx, state.EndReservation{ID: state.CommandID(r.GetCommand()), Job: r.GetJob()})
}

// ListReservations implements pb.MetaServer.
func (s *Server) ListReservations(ctx context.Context, r *pb.ListReservationsRequest) (*pb.ListReservationsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	capacity, devices, unmeasured := s.leader.Shares.Capacity(view, layout.Hot, s.leader.Alive.Up)
	reply := &pb.ListReservationsReply{Capacity: wire.RateOut(capacity), Devices: devices, Unmeasured: uint32(unmeasured)}
	if view.Tiered() {
		capacity, devices, unmeasured = s.leader.Shares.Capacity(view, layout.Warm, s.leader.Alive.Up)
		reply.WarmCapacity, reply.Devices = wire.RateOut(capacity), append(reply.Devices, devices...)
		reply.Unmeasured += uint32(unmeasured)
	}
	if job := r.GetJob(); job != "" {
		one, err := view.Reservation(job)
		if err != nil {
			return nil, err
		}
		reply.Reservations = append(reply.Reservations, s.leader.Shares.ReservationOut(view, one))
		return reply, nil
	}
	for _, one := range view.Reservations() {
		reply.Reservations = append(reply.Reservations, s.leader.Shares.ReservationOut(view, one))
	}
	return reply, nil
}
