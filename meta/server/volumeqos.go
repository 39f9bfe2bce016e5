package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// volumeQoS implements pb.VolumeQosServer.
type volumeQoS struct {
	pb.UnimplementedVolumeQosServer
	s *Server
}

func (q volumeQoS) SetVolumeQos(ctx context.Context, r *pb.SetVolumeQosRequest) (*pb.SetVolumeQosReply, error) {
	class, err := wire.ClassIn(r.GetClass())
	if err != nil {
		return nil, err
	}
	if err := (qos.Params{Limit: qos.Rate{Bytes: r.GetLimitBytes()}}).CheckLimit(); err != nil {
		return nil, err
	}
	cmd := state.SetVolumeQoS{Volume: wire.RefIn(r.GetTenant(), r.GetName(), 0), Class: class,
		SetBytes: r.LimitBytes != nil, LimitBytes: r.GetLimitBytes(), SetOps: r.LimitOps != nil, LimitOps: r.GetLimitOps()}
	if err := q.s.store.Do(ctx, cmd); err != nil {
		return nil, err
	}
	view := q.s.store.View()
	for _, session := range view.Sessions() { // the state does not know who reads a volume
		q.s.leader.Sessions.Notify(session.ID, &pb.SessionEvent{Kind: pb.SessionEvent_WAKE})
	}
	v, err := view.Resolve(cmd.Volume)
	if err != nil {
		return nil, err
	}
	return &pb.SetVolumeQosReply{Volume: q.s.status.Volume(view, &v, true)}, nil
}

func (q volumeQoS) GetVolumeShares(_ context.Context, r *pb.GetVolumeSharesRequest) (*pb.GetVolumeSharesReply, error) {
	if len(r.GetDemands()) > qos.MaxShareVolumes {
		return nil, errs.New(errs.TooLarge, "", "%d volumes in one request; the limit is %d", len(r.GetDemands()), qos.MaxShareVolumes)
	}
	return &pb.GetVolumeSharesReply{Shares: q.s.leader.Shares.VolumeShares(q.s.store.View(), layout.SessionID(r.GetSession()), r.GetDemands())}, nil
}
