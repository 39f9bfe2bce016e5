package server

import (
	"context"
	"slices"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// volume describes a volume that a command has just changed.
func (s *Server) volume(id layout.VolumeID) (*pb.Volume, error) {
	view := s.store.View()
	v, ok := view.Volume(id)
	if !ok {
		return nil, errs.New(errs.NotFound, "", "volume %d is gone", id)
	}
	return s.status.Brief(view, &v), nil
}

// CreateVolume implements pb.MetaServer.
func (s *Server) CreateVolume(ctx context.Context, r *pb.CreateVolumeRequest) (*pb.CreateVolumeReply, error) {
	geometry, err := wire.GeometryIn(r.GetGeometry())
	if err != nil {
		return nil, err
	}
	class, err := wire.ClassIn(r.GetClass())
	if err != nil {
		return nil, err
	}
	tier, err := wire.TierIn(r.GetTier())
	if err != nil {
		return nil, err
	}
	if geometry == (layout.Geometry{}) { // The state's own default counts only servers, and must stay as it is for old logs.
		geometry = s.status.DefaultGeometry(s.store.View(), tier)
	} else if pb.InheritsGeometry(ctx) {
		if err := s.status.CheckSurvivesHost(s.store.View(), tier, geometry); err != nil {
			return nil, err
		}
	}
	if err := s.status.CheckNewVolume(r, geometry, tier); err != nil {
		return nil, err
	}
	if err := s.admitStored(r.GetCommand(), r.GetTenant(), r.GetName()); err != nil {
		return nil, err
	}
	create := s.proposeVolume
	if r.GetReserveSpace() {
		create = s.createReserved
	}
	if standby.Creates(ctx, r.GetName()) {
		create = s.archiveJobs.Standbys.Create
	}
	cmd := state.CreateVolume{
		ID: state.CommandID(r.GetCommand()), Tenant: r.GetTenant(), Name: r.GetName(), SizeBytes: r.GetSizeBytes(),
		Geometry: geometry, Class: class, Tier: tier, Overcommit: r.GetOvercommit(),
	}
	if r.GetFileSystem() && cmd.SizeBytes > 0 { // the command refuses 0
		cmd.SizeBytes, cmd.FileSystem = files.IndexVolumeBytes, state.FileSystem{Bytes: cmd.SizeBytes, Cache: r.GetCache()}
	}
	id, err := create(ctx, cmd)
	if err != nil {
		return nil, err
	}
	v, err := s.volume(id)
	return &pb.CreateVolumeReply{Volume: v, Warnings: s.status.Warnings(id)}, err
}

// GetVolume implements pb.MetaServer.
func (s *Server) GetVolume(ctx context.Context, r *pb.GetVolumeRequest) (*pb.GetVolumeReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetName(), r.GetId()))
	if err != nil {
		return nil, err
	}
	byName := r.GetId() == 0 // programs ask by id, and do not need the expensive fields
	reply := &pb.GetVolumeReply{Volume: s.status.Volume(view, &v, byName)}
	if r.GetFlush() && v.Holder != 0 {
		reply.FlushedSeq = uint64(s.leader.Barriers.FlushedForReader(ctx, v))
	}
	return reply, nil
}

// ExplainVolume implements pb.MetaServer.
func (s *Server) ExplainVolume(ctx context.Context, r *pb.ExplainVolumeRequest) (*pb.ExplainVolumeReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetName(), 0))
	if err != nil {
		return nil, err
	}
	return s.status.Explain(view, v), nil
}

// ListVolumes implements pb.MetaServer.
func (s *Server) ListVolumes(ctx context.Context, r *pb.ListVolumesRequest) (*pb.ListVolumesReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	list := view.Volumes
	if r.GetRemoved() {
		list = view.RemovedVolumes
	}
	for after := r.GetAfter(); ; {
		page, more := list(r.GetTenant(), after, pageOf(r.GetMost()))
		if more {
			after = page[len(page)-1].Tenant + "/" + page[len(page)-1].Name
		}
		page = slices.DeleteFunc(page, func(v state.Volume) bool { return v.IsData() })
		if len(page) > 0 || !more {
			return &pb.ListVolumesReply{Volumes: s.status.Volumes(view, page), More: more}, nil
		}
	}
}

// pageOf limits the page size that a caller asked for.
func pageOf(most uint32) int {
	if most == 0 || most > state.MaxPage {
		return state.MaxPage
	}
	return int(most)
}

// ResizeVolume implements pb.MetaServer.
func (s *Server) ResizeVolume(ctx context.Context, r *pb.ResizeVolumeRequest) (*pb.ResizeVolumeReply, error) {
	if err := s.status.CheckNewSize(r); err != nil {
		return nil, err
	}
	ref := wire.RefIn(r.GetTenant(), r.GetName(), 0)
	result, err := s.proposeReserved(ctx, state.ResizeVolume{
		ID: state.CommandID(r.GetCommand()), Volume: ref,
		SizeBytes: r.GetSizeBytes(), Shrink: r.GetShrink(), Session: layout.SessionID(r.GetSession()), Epoch: layout.Epoch(r.GetEpoch()),
		Overcommit: r.GetOvercommit(),
	}, resized(ref, r.GetSizeBytes()))
	if err != nil {
		return nil, err
	}
	v, err := s.volume(result.Volume)
	return &pb.ResizeVolumeReply{Volume: v}, err
}

// RemoveVolume implements pb.MetaServer.
func (s *Server) RemoveVolume(ctx context.Context, r *pb.RemoveVolumeRequest) (*pb.RemoveVolumeReply, error) {
	if v, _ := s.store.View().Resolve(wire.RefIn(r.GetTenant(), r.GetName(), r.GetId())); !v.Removed {
		if err := v.NotInFileSystem(""); err != nil {
			return nil, err
		}
	}
	if err := s.endCleaning(ctx, layout.VolumeID(r.GetId())); err != nil {
		return nil, err
	}
	_, err := s.store.Propose(ctx, state.RemoveVolume{
		ID: state.CommandID(r.GetCommand()), Volume: wire.RefIn(r.GetTenant(), r.GetName(), r.GetId()),
		Now: r.GetNow(), AtUnix: s.nowUnix(),
	})
	return &pb.RemoveVolumeReply{}, err
}

// UndeleteVolume implements pb.MetaServer.
func (s *Server) UndeleteVolume(ctx context.Context, r *pb.UndeleteVolumeRequest) (*pb.UndeleteVolumeReply, error) {
	result, warnings, err := s.proposeUndelete(ctx, state.UndeleteVolume{
		ID: state.CommandID(r.GetCommand()), Volume: wire.RefIn(r.GetTenant(), r.GetName(), r.GetId()),
	})
	if err != nil {
		return nil, err
	}
	v, err := s.volume(result.Volume)
	return &pb.UndeleteVolumeReply{Volume: v, Warnings: warnings}, err
}
