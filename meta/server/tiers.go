package server

import (
	"context"
	"time"

	"strake/meta/internal/wire"
	"strake/meta/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// tiers implements pb.TiersServer.
type tiers struct {
	pb.UnimplementedTiersServer
	s *Server
}

func (t tiers) MoveVolume(ctx context.Context, r *pb.MoveVolumeRequest) (*pb.MoveVolumeReply, error) {
	tier, err := wire.TierIn(r.GetTier())
	if err != nil {
		return nil, err
	}
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	result, err := t.s.proposeReserved(ctx, state.MoveVolume{Volume: ref, Tier: tier, Overcommit: r.GetOvercommit()}, moved(ref, tier))
	if err != nil {
		return nil, err
	}
	t.s.leader.Planner.With(func(p *reconcile.Planner, _ time.Duration) { p.TierChanged() })
	view := t.s.store.View()
	v, err := view.Resolve(state.VolumeRef{ID: result.Volume})
	if err != nil {
		return nil, err
	}
	return &pb.MoveVolumeReply{Volume: t.s.status.Volume(view, &v, true)}, nil
}
