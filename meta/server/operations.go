package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/opspb"
	"strake/meta/internal/annotation"
	"strake/meta/internal/consensus"
	"strake/meta/internal/maintenance"
	"strake/meta/internal/space"
	"strake/meta/internal/tiering"
	"strake/meta/internal/wire"
	"strake/meta/state"
	"strake/proto/pb"
)

// operations implements opspb.OperationsServer.
type operations struct {
	opspb.UnimplementedOperationsServer
	s *Server
}

func (o operations) RenameVolume(ctx context.Context, r *opspb.RenameVolumeRequest) (*opspb.RenameVolumeReply, error) {
	reply, id, ref := &opspb.RenameVolumeReply{}, state.CommandID(r.GetCommand()), wire.RefIn(r.GetTenant(), r.GetName(), 0)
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
			reply.Warnings = tiering.Rename(tx, &v, r.GetNewName())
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

func (o operations) SetGeometry(ctx context.Context, r *opspb.SetGeometryRequest) (*opspb.SetGeometryReply, error) {
	g, err := wire.GeometryIn(&pb.Geometry{K: r.GetK(), M: r.GetM()})
	if err != nil {
		return nil, err
	}
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	view, err := o.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	old, missing := view.Resolve(ref)
	if missing == nil && g.Valid() && !r.GetOvercommit() {
		if err := o.s.leader.Space.CheckGeometry(view, &old, g); err != nil {
			return nil, err
		}
	}
	if err := o.s.setGeometry(ctx, ref, g, r.GetOvercommit()); err != nil {
		return nil, err
	}
	reply := &opspb.SetGeometryReply{Warnings: o.s.status.Warnings(old.ID)}
	if g.M < old.Geometry.M {
		reply.Warnings = append(reply.Warnings, fmt.Sprintf("it now survives the loss of %s, not %d", layout.CountText(int(g.M), "server", "servers"), old.Geometry.M))
	}
	if old.Origin != 0 && old.Flat == 0 {
		reply.Warnings = append(reply.Warnings, "what it shares with its origin keeps the origin's geometry; to copy that: strake volume flatten "+old.FullName())
	}
	return reply, nil
}

func (s *Server) setGeometry(ctx context.Context, ref state.VolumeRef, g layout.Geometry, overcommit bool) error {
	_, err := s.proposeReserved(ctx, state.SetGeometry{Volume: ref, K: g.K, M: g.M, Overcommit: overcommit}, func(view *state.View) (state.Volume, bool) {
		v, err := view.Resolve(ref)
		grows := g.Valid() && g.Shards()*int(v.Geometry.K) > v.Geometry.Shards()*int(g.K)
		v.Geometry = g
		return v, err == nil && grows && !v.Removed
	})
	return err
}

// narrow lowers k of the volumes that are too wide for the cell without some devices, and names them.
func (s *Server) narrow(ctx context.Context, view *state.View, ids []layout.DeviceID) (narrowed []string, _ error) {
	changes, err := s.status.Narrowing(view, ids)
	for i := 0; err == nil && i < len(changes); i++ {
		v, g := changes[i].Volume, changes[i].To
		if err = errs.Wrap(s.setGeometry(ctx, state.VolumeRef{ID: v.ID}, g, true), "narrow %s", v.FullName()); err == nil {
			narrowed = append(narrowed, fmt.Sprintf("%s from %v to %v", v.FullName(), v.Geometry, g))
		}
	}
	return narrowed, err
}

// SetMaintenance runs one at a time with the changes of devices, because two that are safe alone may not be together.
func (o operations) SetMaintenance(ctx context.Context, r *opspb.SetMaintenanceRequest) (*opspb.SetMaintenanceReply, error) {
	if r.GetSeconds() > uint64(maintenance.Longest/time.Second) {
		return nil, errs.New(errs.InvalidArgument, "", "maintenance lasts at most %s", layout.DurationText(maintenance.Longest)).WithHint("for longer, drain the server")
	}
	if err := o.s.changing.Acquire(ctx); err != nil {
		return nil, errs.As(err, errs.Deadline, "another change of devices is in progress")
	}
	defer o.s.changing.Release()
	view, err := o.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	server, known := view.Server(layout.ServerID(r.GetServer()))
	if !known {
		return nil, errs.New(errs.NotFound, "", "server %d is not known", r.GetServer()).WithHint("`strake server ls` lists them")
	}
	var w maintenance.Window
	now := o.s.store.Runtime.Now()
	if r.GetSeconds() > 0 {
		w, err = maintenance.Window{UntilUnix: now.Unix() + int64(r.GetSeconds()), AtRisk: r.GetAtRisk()}, o.s.status.MayMaintain(view, &server, r.GetAtRisk())
	}
	if err == nil {
		err = o.s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			maintenance.Set(tx, server.ID, w, now)
			return nil
		})
	}
	if _, was := maintenance.Of(view, server.ID, now); err == nil && (was || w.UntilUnix != 0) {
		o.s.leader.Journal.Add("maintenance", fmt.Sprintf("server %d %s", server.ID, cmp.Or(maintenanceText(w), "is no longer in maintenance")))
	}
	return &opspb.SetMaintenanceReply{UntilUnix: w.UntilUnix}, err
}

func maintenanceText(w maintenance.Window) string {
	if w.UntilUnix == 0 {
		return ""
	}
	return "is in maintenance until " + w.Until().Format(time.RFC3339)
}
