package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/meta/wire"
	"strake/proto/pb"
)

// CreateSnapshots implements pb.MetaServer.
func (s *Server) CreateSnapshots(ctx context.Context, r *pb.CreateSnapshotsRequest) (*pb.CreateSnapshotsReply, error) {
	cmd := state.CreateSnapshots{ID: state.CommandID(r.GetCommand()), Tag: r.GetTag(), AtUnix: s.nowUnix()}
	for _, i := range r.GetItems() {
		cmd.Items = append(cmd.Items, state.SnapshotItem{Volume: wire.RefIn(i.GetTenant(), i.GetVolume(), 0), Name: i.GetName()})
	}
	if err := s.admitSnapshots(cmd); err != nil {
		return nil, err
	}
	if err := s.leader.Barriers.CreateSnapshots(ctx, cmd); err != nil {
		return nil, err
	}
	view, reply := s.store.View(), &pb.CreateSnapshotsReply{}
	for _, i := range cmd.Items {
		f, err := view.FindSnapshot(i.Volume, i.Name)
		if err != nil {
			return nil, errs.Wrap(err, "look up the new snapshot")
		}
		reply.Snapshots = append(reply.Snapshots, wire.SnapshotOut(view, &f))
	}
	return reply, nil
}

// snapshotInFull describes a snapshot, including the fields that require a scan of the volume's segments.
func (s *Server) snapshotInFull(view *state.View, f *state.Frozen) *pb.Snapshot {
	out := wire.SnapshotOut(view, f)
	branches, read := view.StandOn(f.ID)
	for i := range branches {
		if !branches[i].Purged {
			out.Clones = append(out.Clones, branches[i].FullName())
		}
	}
	out.Open = read
	s.status.MarkLost(view, f.Volume, out)
	out.FreesBytes, out.CleanableBytes = s.leader.Space.Frees(view, f)
	out.CleanableBytes += s.filesHeldAlone(view, f)
	return out
}

// ListSnapshots implements pb.MetaServer.
func (s *Server) ListSnapshots(ctx context.Context, r *pb.ListSnapshotsRequest) (*pb.ListSnapshotsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if err != nil {
		return nil, err
	}
	page, more := view.Snapshots(v.FamilyID(), layout.SnapshotID(r.GetAfter()), pageOf(r.GetMost()))
	reply := &pb.ListSnapshotsReply{More: more, Last: r.GetAfter()}
	for i := range page {
		reply.Last = uint64(page[i].ID)
		if !r.GetTags() || page[i].Kind == state.TagSnapshot {
			reply.Snapshots = append(reply.Snapshots, wire.SnapshotOut(view, &page[i]))
		}
	}
	if r.GetSpace() {
		s.addFreed(view, reply.Snapshots)
		s.status.MarkLost(view, v.ID, reply.Snapshots...)
		markBases(view, reply.Snapshots)
	}
	return reply, nil
}

// maxRestoreDepth limits the chain of snapshots that a restored one depends on, because those keep their blocks for
// as long as it exists.
const maxRestoreDepth = 16

// markBases says which snapshots a restore may build on.
func markBases(view *state.View, list []*pb.Snapshot) {
	for _, out := range list {
		branch, _ := view.Volume(layout.VolumeID(out.Volume))
		depth := 1
		for ; branch.Origin != 0 && depth <= maxRestoreDepth; depth++ {
			origin, _ := view.SnapshotByID(branch.Origin)
			branch, _ = view.Volume(origin.Volume)
		}
		out.TakesRestores = depth <= maxRestoreDepth
	}
}

// addFreed adds what removing each snapshot would free. It scans each branch once.
func (s *Server) addFreed(view *state.View, list []*pb.Snapshot) {
	branches := map[layout.VolumeID]map[layout.SnapshotID]space.Freed{}
	for _, out := range list {
		f, _ := view.SnapshotByID(layout.SnapshotID(out.Id))
		if branches[f.Volume] == nil {
			branches[f.Volume] = s.leader.Space.FreesEach(view, f.Volume)
		}
		freed := branches[f.Volume][f.ID]
		out.FreesBytes, out.CleanableBytes = freed.Now, freed.Later+s.filesHeldAlone(view, &f)
	}
}

// filesHeldAlone returns the size of the file data that only this snapshot of a file system references. It
// is 0 for other snapshots.
func (s *Server) filesHeldAlone(view *state.View, f *state.Frozen) uint64 {
	v, _ := view.Volume(f.Volume)
	_, alone := s.names.HeldBySnapshots(&v, f.ID)
	return alone
}

// GetSnapshot implements pb.MetaServer.
func (s *Server) GetSnapshot(ctx context.Context, r *pb.GetSnapshotRequest) (*pb.GetSnapshotReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if len(r.GetDigest()) > 0 {
		return tagByDigest(view, r)
	}
	f, err := view.FindSnapshot(wire.RefIn(r.GetTenant(), r.GetVolume(), 0), r.GetName())
	if err != nil {
		return nil, err
	}
	return &pb.GetSnapshotReply{Snapshot: s.snapshotInFull(view, &f)}, nil
}

// RemoveSnapshot implements pb.MetaServer.
func (s *Server) RemoveSnapshot(ctx context.Context, r *pb.RemoveSnapshotRequest) (*pb.RemoveSnapshotReply, error) {
	volume := wire.RefIn(r.GetTenant(), r.GetVolume(), 0)
	was, unknown := s.store.View().FindSnapshot(volume, r.GetName())
	_, err := s.store.Propose(ctx, state.RemoveSnapshot{ID: state.CommandID(r.GetCommand()), Volume: volume, Name: r.GetName()})
	if err == nil && unknown == nil {
		s.leader.Planner.SnapshotRemoved(s.store.View(), &was)
	}
	return &pb.RemoveSnapshotReply{}, err
}

// OpenSnapshot implements pb.MetaServer.
func (s *Server) OpenSnapshot(ctx context.Context, r *pb.OpenSnapshotRequest) (*pb.OpenSnapshotReply, error) {
	result, err := s.store.Propose(ctx, state.PinSnapshot{Session: layout.SessionID(r.GetSession()), Volume: wire.RefIn(r.GetTenant(), r.GetVolume(), 0),
		Name: r.GetName(), Snapshot: layout.SnapshotID(r.GetId())})
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	f, ok := view.SnapshotByID(result.Snapshot)
	open, err := view.OpenSnapshot(result.Snapshot)
	if err != nil || !ok {
		return nil, err
	}
	s.leader.Planner.SnapshotOpened(view, f.ID)
	s.archiveJobs.NoteOpened(view, layout.SessionID(r.GetSession()), &f)
	return &pb.OpenSnapshotReply{Open: s.openOut(view, &open), Snapshot: wire.SnapshotOut(view, &f)}, nil
}

// CloseSnapshot implements pb.MetaServer.
func (s *Server) CloseSnapshot(ctx context.Context, r *pb.CloseSnapshotRequest) (*pb.CloseSnapshotReply, error) {
	cmd := state.UnpinSnapshot{Session: layout.SessionID(r.GetSession()), Snapshot: layout.SnapshotID(r.GetSnapshot())}
	return &pb.CloseSnapshotReply{}, s.store.Do(ctx, cmd)
}

// FlattenVolume implements pb.MetaServer.
func (s *Server) FlattenVolume(ctx context.Context, r *pb.FlattenVolumeRequest) (*pb.FlattenVolumeReply, error) {
	result, err := s.store.Propose(ctx, state.FlattenVolume{Volume: wire.RefIn(r.GetTenant(), r.GetName(), 0), Stop: r.GetStop()})
	if err != nil {
		return nil, err
	}
	v, err := s.volume(result.Volume)
	return &pb.FlattenVolumeReply{Volume: v}, err
}

// CloneVolume implements pb.MetaServer.
func (s *Server) CloneVolume(ctx context.Context, r *pb.CloneVolumeRequest) (*pb.CloneVolumeReply, error) {
	if err := s.admitStored(r.GetCommand(), r.GetToTenant(), r.GetToName()); err != nil {
		return nil, err
	}
	result, err := s.store.Propose(ctx, state.CloneVolume{ID: state.CommandID(r.GetCommand()), Volume: wire.RefIn(r.GetTenant(), r.GetVolume(), 0),
		Snapshot: r.GetSnapshot(), Tenant: r.GetToTenant(), Name: r.GetToName(), Origin: layout.SnapshotID(r.GetOrigin())})
	if err != nil {
		return nil, err
	}
	if g, differs := tenancy.GeometryOfClone(ctx, s.store.View(), result.Volume); differs {
		if err := s.setGeometry(ctx, state.VolumeRef{ID: result.Volume}, g, true); err != nil {
			return nil, errs.Wrap(err, "the clone exists, but cannot get its tenant's geometry")
		}
	}
	v, err := s.volume(result.Volume)
	return &pb.CloneVolumeReply{Volume: v}, err
}

// RollbackVolume implements pb.MetaServer.
func (s *Server) RollbackVolume(ctx context.Context, r *pb.RollbackVolumeRequest) (*pb.RollbackVolumeReply, error) {
	ref := wire.RefIn(r.GetTenant(), r.GetVolume(), 0)
	result, err := s.proposeReserved(ctx, state.RollbackVolume{ID: state.CommandID(r.GetCommand()), Volume: ref,
		Snapshot: r.GetSnapshot(), AtUnix: s.nowUnix(), RewindEpoch: layout.Epoch(r.GetRewindEpoch())}, rolledBack(ref, r.GetSnapshot()))
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	v, err := s.volume(result.Volume)
	reply := &pb.RollbackVolumeReply{Volume: v}
	if kept, ok := view.SnapshotByID(result.Snapshot); ok {
		reply.Kept = wire.SnapshotOut(view, &kept)
	}
	return reply, err
}

// HoldTag implements pb.MetaServer.
func (s *Server) HoldTag(ctx context.Context, r *pb.HoldTagRequest) (*pb.HoldTagReply, error) {
	ref := wire.RefIn(r.GetTenant(), r.GetVolume(), 0)
	if err := s.store.Do(ctx, state.HoldTag{Volume: ref, Name: r.GetName(), By: r.GetBy(), Release: r.GetRelease()}); err != nil {
		return nil, err
	}
	view := s.store.View()
	f, err := view.FindSnapshot(ref, r.GetName())
	if err != nil {
		return nil, err
	}
	return &pb.HoldTagReply{Snapshot: wire.SnapshotOut(view, &f)}, nil
}
