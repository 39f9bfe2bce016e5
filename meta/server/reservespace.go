package server

import (
	"cmp"
	"context"
	"errors"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

func (p spaceService) ReserveSpace(ctx context.Context, r *pb.ReserveSpaceRequest) (*pb.VolumeSpaceReply, error) {
	if err := p.s.reserving.Acquire(ctx); err != nil {
		return nil, err
	}
	defer p.s.reserving.Release()
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	if err := p.s.setReserved(ctx, ref, r.GetReserve()); err != nil {
		return nil, err
	}
	return p.describe(ref)
}

func (p spaceService) ReleaseEmergencyReserve(ctx context.Context, r *pb.ReleaseEmergencyReserveRequest) (*pb.VolumeSpaceReply, error) {
	if r.GetSeconds() > uint64(layout.MaxEmergency/time.Second) {
		return nil, errs.New(errs.InvalidArgument, "", "the emergency reserve can be released for at most %s", layout.DurationText(layout.MaxEmergency))
	}
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	err := p.s.changeSettings(ctx, ref, func(view *state.View, v *state.Volume, s *space.Settings) error {
		return p.s.leader.Space.Release(view, v, s, time.Duration(r.GetSeconds())*time.Second)
	})
	if err != nil {
		return nil, err
	}
	return p.describe(ref)
}

func (p spaceService) describe(ref state.VolumeRef) (*pb.VolumeSpaceReply, error) {
	view := p.s.store.View()
	v, err := view.Resolve(ref)
	if err != nil {
		return nil, err
	}
	return &pb.VolumeSpaceReply{Volume: p.s.status.Volume(view, &v, true)}, nil
}

// setReserved begins or ends a reservation. The caller holds s.reserving.
func (s *Server) setReserved(ctx context.Context, ref state.VolumeRef, reserve bool) error {
	return s.changeSettings(ctx, ref, func(view *state.View, v *state.Volume, settings *space.Settings) error {
		was := settings.Reserved
		settings.Reserved = reserve
		if was || !reserve {
			return nil
		}
		if err := v.NotInFileSystem("reserve space"); err != nil {
			return err
		}
		if layout.IsScratchVolume(v.Name) { // it is about to be renamed
			return errs.New(errs.InvalidArgument, "reserve space", "the name is that of a restore's scratch volume")
		}
		return s.leader.Space.CheckReservation(view, v)
	})
}

func (s *Server) changeSettings(ctx context.Context, ref state.VolumeRef, change func(*state.View, *state.Volume, *space.Settings) error) error {
	return s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		v, err := tx.Resolve(ref)
		if err != nil {
			return err
		}
		was, _ := space.VolumeSettings.Get(tx, space.Key(&v))
		settings := was
		if err := change(tx.View, &v, &settings); err != nil || settings == was {
			return err
		}
		settings.Tenant, settings.Name = v.Tenant, v.Name
		space.VolumeSettings.Put(tx, space.Key(&v), settings)
		return nil
	})
}

// createReserved creates a volume with reserved space. If the reservation is refused, it removes the new
// volume.
func (s *Server) createReserved(ctx context.Context, cmd state.CreateVolume) (layout.VolumeID, error) {
	if err := s.reserving.Acquire(ctx); err != nil {
		return 0, err
	}
	defer s.reserving.Release()
	result, err := s.store.Propose(ctx, cmd) // it chooses the geometry, and the ID that is the key
	if err != nil {
		return 0, err
	}
	ref := state.VolumeRef{ID: result.Volume}
	err = s.setReserved(ctx, ref, true)
	if v, _ := s.store.View().Volume(result.Volume); err != nil && !errs.KindOf(err).Retryable() && v.Epoch == 0 {
		undo := state.RemoveVolume{ID: ^cmd.ID, Volume: ref, Now: true, AtUnix: s.nowUnix()}
		if failure := s.store.Do(ctx, undo); failure != nil {
			err = errors.Join(err, errs.Wrap(failure, "remove the new volume"))
		}
	}
	return result.Volume, err
}

// proposeIfItFits proposes a command that needs space, unless check refuses it. Such commands run one
// at a time, so that each check counts what the others were promised. A retried command is not checked again.
func (s *Server) proposeIfItFits(ctx context.Context, cmd state.Command, check func(*state.View) error) (state.Result, error) {
	if err := s.reserving.Acquire(ctx); err != nil {
		return state.Result{}, err
	}
	defer s.reserving.Release()
	if view := s.store.View(); !view.Remembers(cmd.CommandID()) {
		if err := check(view); err != nil {
			return state.Result{}, err
		}
	}
	return s.store.Propose(ctx, cmd)
}

// proposeReserved proposes a command that may need more space for a volume with a reservation.
// after returns the volume as the command leaves it, and false if that needs no check.
func (s *Server) proposeReserved(ctx context.Context, cmd state.Command, after func(*state.View) (state.Volume, bool)) (state.Result, error) {
	return s.proposeIfItFits(ctx, cmd, func(view *state.View) error {
		if v, check := after(view); check {
			return s.checkReserved(view, &v)
		}
		return nil
	})
}

// checkReserved refuses a change after which a volume's reserved space, if it has any, could not be
// guaranteed. want is the volume after the change.
func (s *Server) checkReserved(view *state.View, want *state.Volume) error {
	if settings, _ := space.VolumeSettings.Get(view, space.Key(want)); !settings.Reserved {
		return nil
	}
	return s.leader.Space.CheckReservation(view, want)
}

func resized(ref state.VolumeRef, size uint64) func(*state.View) (state.Volume, bool) {
	return func(view *state.View) (state.Volume, bool) {
		v, err := view.Resolve(ref)
		grows := size > v.SizeBytes && size <= layout.MaxVolumeBytes
		v.SizeBytes = size
		return v, err == nil && grows
	}
}

func rolledBack(ref state.VolumeRef, snapshot string) func(*state.View) (state.Volume, bool) {
	return func(view *state.View) (state.Volume, bool) {
		f, _ := view.FindSnapshot(ref, snapshot) // without it, the size is 0
		return resized(ref, f.SizeBytes)(view)
	}
}

// undeleted finds the volume of an undelete.
func undeleted(view *state.View, ref state.VolumeRef) (state.Volume, bool) {
	if ref.ID != 0 {
		v, ok := view.Volume(ref.ID)
		return v, ok && v.Removed && !v.Purged
	}
	if list := space.RemovedAs(view, cmp.Or(ref.Tenant, layout.DefaultTenant), ref.Name); len(list) == 1 {
		return list[0], true
	}
	return state.Volume{}, false
}

// proposeUndelete brings a volume back. If its reservation no longer fits, it ends the reservation and
// returns a warning, because getting the data back matters more.
func (s *Server) proposeUndelete(ctx context.Context, cmd state.UndeleteVolume) (result state.Result, warnings []string, err error) {
	if err := s.reserving.Acquire(ctx); err != nil {
		return result, nil, err
	}
	defer s.reserving.Release()
	view := s.store.View()
	v, ok := undeleted(view, cmd.Volume)
	if settings, _ := space.VolumeSettings.Get(view, space.Key(&v)); ok && settings.Reserved {
		if refusal := s.leader.Space.CheckReservation(view, &v); refusal != nil {
			warnings = []string{"its space is no longer reserved: " + refusal.Error()}
		}
	}
	if result, err = s.store.Propose(ctx, cmd); err == nil && warnings != nil {
		err = s.setReserved(ctx, state.VolumeRef{ID: result.Volume}, false)
	}
	return result, warnings, err
}
