package server

import (
	"context"
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/annotation"
	"strake/meta/archivejobs"
	"strake/meta/consensus"
	"strake/meta/space"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/meta/status"
	"strake/meta/wire"
	"strake/proto/pb"
)

// operations implements pb.OperationsServer.
type operations struct {
	pb.UnimplementedOperationsServer
	s *Server
}

func (o operations) FinalizeCell(ctx context.Context, r *pb.FinalizeCellRequest) (*pb.FinalizeCellReply, error) {
	return o.s.upgrade.Finalize(ctx, r)
}

func (o operations) ListReleases(ctx context.Context, _ *pb.ListReleasesRequest) (*pb.ListReleasesReply, error) {
	return o.s.upgrade.Releases(ctx)
}

func (o operations) ReportMounts(ctx context.Context, r *pb.ReportMountsRequest) (*pb.ReportMountsReply, error) {
	o.s.upgrade.Clients.ReportMounts(ctx, r, o.s.store.Runtime.Now())
	return &pb.ReportMountsReply{}, nil
}

func (o operations) RenameVolume(ctx context.Context, r *pb.RenameVolumeRequest) (*pb.RenameVolumeReply, error) {
	reply, id, ref := &pb.RenameVolumeReply{}, state.CommandID(r.GetCommand()), wire.RefIn(r.GetTenant(), r.GetName(), 0)
	for _, name := range []string{r.GetName(), r.GetNewName()} {
		if use := layout.ReservedFor(name); use != "" {
			return nil, errs.New(errs.InvalidArgument, "", "names like %s belong to %s", name, use)
		}
	}
	rename := func() error {
		return o.s.store.Update(ctx, id, func(tx *consensus.Tx) error {
			v, err := tx.Resolve(ref)
			if err != nil {
				return err
			}
			tx.Also = state.RenameVolume{Volume: state.VolumeRef{ID: v.ID}, Name: r.GetNewName()}
			space.Rename(tx, &v, r.GetNewName())
			standby.Rename(tx, &v, r.GetNewName())
			reply.Warnings, err = archivejobs.Rename(tx, &v, r.GetNewName())
			if err != nil {
				return err
			}
			return annotation.Rename(tx, &v, r.GetNewName())
		})
	}
	view, err := o.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if v, _ := view.Resolve(ref); v.IsIndex() && !view.Remembers(id) {
		return reply, o.s.names.WhileStopped(ctx, &v, false, rename)
	}
	return reply, rename()
}

func (o operations) SetGeometry(ctx context.Context, r *pb.SetGeometryRequest) (*pb.SetGeometryReply, error) {
	g, err := wire.GeometryIn(&pb.Geometry{K: r.GetK(), M: r.GetM()})
	if err != nil {
		return nil, err
	}
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	view, err := o.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	old, _ := view.Resolve(ref) // the command refuses an unknown volume
	if err := status.CheckClonesKeepParity(view, &old, g); err != nil && !r.GetWeakenClones() {
		return nil, err
	}
	if err := o.s.setGeometry(ctx, ref, g, r.GetOvercommit()); err != nil {
		return nil, err
	}
	return &pb.SetGeometryReply{Warnings: o.s.status.GeometryWarnings(&old, g)}, nil
}

func (s *Server) setGeometry(ctx context.Context, ref state.VolumeRef, g layout.Geometry, overcommit bool) error {
	_, err := s.proposeIfItFits(ctx, state.SetGeometry{Volume: ref, K: g.K, M: g.M, Overcommit: overcommit}, func(view *state.View) error {
		v, err := view.Resolve(ref)
		if err != nil || v.Removed || !placeable(view, g, v.Tier) {
			return nil
		}
		grows := space.Grows(v.Geometry, g)
		if !overcommit {
			err = s.leader.Space.CheckGeometry(view, &v, g)
		}
		if err == nil && grows && !overcommit {
			err = s.status.CheckSize(view, "", v.QuotaBytes(), g, v.Tier)
		}
		if err != nil || !grows && g.Shards() <= v.Geometry.Shards() {
			return err
		}
		v.Geometry = g
		return s.checkReserved(view, &v)
	})
	if err == nil {
		s.leader.Space.Foresee()
	}
	return err
}

// placeable reports whether a geometry is valid, and a tier has enough servers for it. If not, the command
// reports the error, which a failed space check would only hide. placeable probes CheckSize with an
// oversized volume, which CheckSize refuses only if the tier has enough servers.
func placeable(view *state.View, g layout.Geometry, tier layout.Tier) bool {
	return g.Valid() && view.CheckSize("", layout.MaxVolumeBytes, g, tier, 1) != nil
}

// narrow lowers k of the volumes that are too wide for the cell without some devices, and names them.
// It changes none unless all of them fit afterwards. The caller holds s.reserving.
func (s *Server) narrow(ctx context.Context, view *state.View, r *pb.ChangeDevicesRequest, ids []layout.DeviceID) (narrowed []string, _ error) {
	changes, err := s.status.Narrowing(view, ids)
	if err == nil {
		err = s.checkSurvival(view, r, ids)
	}
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		// Overcommit skips only the check of the volume's thin-provisioned size. Narrowing has checked that
		// its data fits.
		cmd := state.SetGeometry{Volume: state.VolumeRef{ID: c.Volume.ID}, K: c.To.K, M: c.To.M, Overcommit: true}
		if err := s.store.Do(ctx, cmd); err != nil {
			return narrowed, errs.Wrap(err, "narrow %s", c.Volume.FullName())
		}
		narrowed = append(narrowed, fmt.Sprintf("%s from %v to %v", c.Volume.FullName(), c.Volume.Geometry, c.To))
	}
	return narrowed, nil
}
