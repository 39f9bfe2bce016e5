package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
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
	result, err := t.s.proposeIfItFits(ctx, state.MoveVolume{Volume: ref, Tier: tier, Overcommit: r.GetOvercommit()}, func(view *state.View) error {
		return t.s.checkMove(view, ref, tier, r.GetOvercommit())
	})
	if err != nil {
		return nil, err
	}
	t.s.leader.Space.Foresee()
	t.s.leader.Planner.TierChanged()
	view := t.s.store.View()
	v, err := view.Resolve(state.VolumeRef{ID: result.Volume})
	if err != nil {
		return nil, err
	}
	return &pb.MoveVolumeReply{Volume: t.s.status.Volume(view, &v, true)}, nil
}

// checkMove refuses a tier that cannot hold a volume. It leaves an unknown volume to the command.
func (s *Server) checkMove(view *state.View, ref state.VolumeRef, to layout.Tier, overcommit bool) error {
	v, err := view.Resolve(ref)
	if err != nil || v.Tier == to {
		return nil
	}
	if !overcommit && placeable(view, v.Geometry, to) {
		op := "move volume " + v.FullName()
		if err := s.status.CheckSize(view, op, v.QuotaBytes(), v.Geometry, to); err != nil {
			return err
		}
		if err := s.leader.Space.CheckMove(view, &v, to); err != nil {
			return errs.Wrap(err, "%s", op)
		}
	}
	v.Tier = to
	return s.checkReserved(view, &v)
}
