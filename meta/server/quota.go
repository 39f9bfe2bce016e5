package server

import (
	"cmp"
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/space"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxRestores bounds a tenant's scratch volumes that its size and volume quotas do not count.
const maxRestores = 64

// admitStored refuses a new volume of a tenant that stores too much. The check runs on the leader rather
// than in the state machine, because only the leader knows the amount of garbage. A retried command is not
// checked again.
func (s *Server) admitStored(command uint64, name, volume string) error {
	view, name := s.store.View(), cmp.Or(name, layout.DefaultTenant)
	if view.Remembers(state.CommandID(command)) {
		return nil
	}
	if _, ok := space.RestoreTarget(view, name, volume); ok {
		return s.leader.Space.AdmitRestore(view, name)
	}
	return s.leader.Space.Admit(view, name)
}

// admitSnapshots is admitStored for snapshots. It leaves unknown volumes to the command.
func (s *Server) admitSnapshots(cmd state.CreateSnapshots) error {
	view := s.store.View()
	if view.Remembers(cmd.ID) {
		return nil
	}
	admitted := map[string]bool{}
	for _, item := range cmd.Items {
		v, err := view.Resolve(item.Volume)
		if err != nil {
			continue
		}
		if err := s.leader.Space.CheckSnapshot(view, &v); err != nil {
			return err
		}
		if admitted[v.Tenant] || space.Finishing(view, &v) {
			continue
		}
		if err := s.leader.Space.Admit(view, v.Tenant); err != nil {
			return err
		}
		admitted[v.Tenant] = true
	}
	return nil
}

func (p spaceService) GetImportAdmission(ctx context.Context, r *pb.GetImportAdmissionRequest) (*pb.GetImportAdmissionReply, error) {
	view, err := p.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.GetImportAdmissionReply{}, p.s.leader.Space.Admit(view, cmp.Or(r.GetTenant(), layout.DefaultTenant))
}

// proposeVolume creates a volume. The scratch volume of a restore into an existing volume is
// exempt from the size and volume quotas.
func (s *Server) proposeVolume(ctx context.Context, cmd state.CreateVolume) (layout.VolumeID, error) {
	name := cmp.Or(cmd.Tenant, layout.DefaultTenant)
	if !restoresIntoVolume(s.store.View(), name, cmd) {
		result, err := s.store.Propose(ctx, cmd)
		return result.Volume, err
	}
	key, restore := name+"/"+cmd.Name, state.TenantRestore{Name: cmd.Name, Bytes: cmd.SizeBytes, AtUnix: int64(s.nowUnix())}
	record := func(pending bool, also state.Command) error {
		return s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			restore.Pending, tx.Also = pending, also
			state.TenantRestores.Put(tx, key, restore)
			return nil
		})
	}
	if err := record(true, nil); err != nil {
		return 0, err
	}
	if err := record(false, cmd); err != nil {
		_ = record(false, nil) // if this fails, the periodic sweep ends the exemption
		return 0, err
	}
	v, err := s.store.View().Resolve(state.VolumeRef{Tenant: name, Name: cmd.Name})
	return v.ID, errs.Wrap(err, "look up the new volume")
}

// restoresIntoVolume reports whether a command creates a new scratch volume for an existing
// volume of a tenant with quotas.
func restoresIntoVolume(view *state.View, name string, cmd state.CreateVolume) bool {
	record, _ := state.Tenants.Get(view, name)
	if !layout.IsScratchVolume(cmd.Name) || record.QuotaBytes == 0 && record.QuotaVolumes == 0 ||
		record.QuotaBytes > 0 && cmd.SizeBytes > record.QuotaBytes || state.TenantRestores.Count(view, name+"/") >= maxRestores {
		return false
	}
	if _, exists := view.VolumeByName(name, cmd.Name); exists || layout.CheckName("volume", cmd.Name) != nil {
		return false
	}
	_, ok := space.RestoreTarget(view, name, cmd.Name)
	return ok
}

// archives is the Archives service with the quota check of a finished restore.
type archives struct {
	pb.ArchivesServer
	s *Server
}

// AdoptSnapshot checks the quotas if a scratch volume that was exempt from them becomes a new volume,
// because the restore's target no longer exists.
func (a archives) AdoptSnapshot(ctx context.Context, r *pb.AdoptSnapshotRequest) (*pb.AdoptSnapshotReply, error) {
	view, name := a.s.store.View(), cmp.Or(r.GetTenant(), layout.DefaultTenant)
	f, _ := view.SnapshotByID(layout.SnapshotID(r.GetSnapshot()))
	scratch, _ := view.Volume(f.Volume)
	restore, exempt := state.TenantRestores.Get(view, name+"/"+scratch.Name)
	if _, exists := view.VolumeByName(name, r.GetVolume()); exempt && !exists {
		if err := restore.Admit(view, "restore as a new volume", name); err != nil {
			return nil, err
		}
	}
	return a.ArchivesServer.AdoptSnapshot(ctx, r)
}
