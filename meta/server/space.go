package server

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// recoveryPoll is how often a purge checks whether its volume has been recovered.
const recoveryPoll = 100 * time.Millisecond

// spaceService implements pb.SpaceServer.
type spaceService struct {
	pb.UnimplementedSpaceServer
	s *Server
}

func (p spaceService) ReportSpace(_ context.Context, r *pb.ReportSpaceRequest) (*pb.ReportSpaceReply, error) {
	id, err := p.s.checkWriter(r)
	if err != nil {
		return nil, err
	}
	view := p.s.store.View()
	v, _ := view.Volume(id)
	return p.s.leader.Space.Report(view, &v, r), nil
}

func (p spaceService) ListHeldSegments(ctx context.Context, r *pb.ListHeldSegmentsRequest) (*pb.ListHeldSegmentsReply, error) {
	view, err := p.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(state.VolumeRef{ID: layout.VolumeID(r.GetVolume())})
	if err != nil {
		return nil, err
	}
	return space.ListHeld(view, &v, layout.SegmentID(r.GetAfter())), nil
}

func (p spaceService) GetSnapshotMap(ctx context.Context, r *pb.GetSnapshotMapRequest) (*pb.OpenVolumeReply, error) {
	view, err := p.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	f, ok := view.SnapshotByID(layout.SnapshotID(r.GetSnapshot()))
	if v, _ := view.Volume(layout.VolumeID(r.GetVolume())); !ok || f.Volume != v.ID && !(v.Behind && v.Origin == f.ID) {
		return nil, errs.New(errs.NotFound, "", "volume %d has no snapshot %d", r.GetVolume(), r.GetSnapshot())
	}
	open, err := view.OpenSnapshot(f.ID)
	if err != nil {
		return nil, err
	}
	return p.s.openOut(view, &open), nil
}

// withCompaction returns the command that records a root, and with it the compaction if there is one.
func withCompaction(root state.RecordRoot, c *pb.Compaction) (state.Command, error) {
	if c == nil {
		return root, nil
	}
	cmd := state.CompactSnapshots{Root: root, Released: wire.SegmentIDsIn(c.GetReleased()), Unused: wire.SegmentIDsIn(c.GetUnused()), Rebased: c.GetRebased()}
	for _, s := range c.GetSnapshots() {
		cmd.Snapshots = append(cmd.Snapshots, state.SnapshotMap{Snapshot: layout.SnapshotID(s.GetSnapshot()), Page: s.GetPage()})
	}
	var err error
	if cmd.Shared, err = wire.SealsIn(c.GetShared()); err != nil {
		return nil, err
	}
	if cmd.Unshared, err = wire.SealsIn(c.GetUnshared()); err != nil {
		return nil, err
	}
	cmd.Pages, err = wire.SealsIn(c.GetPages())
	return cmd, err
}

// endCleaning revokes the lease of the chunk server that is collecting a removed volume's garbage, and
// waits until the volume can be purged. Clients do that themselves for a volume that has a name.
func (s *Server) endCleaning(ctx context.Context, id layout.VolumeID) error {
	for ended := false; ; {
		view := s.store.View()
		v, _ := view.Volume(id)
		var err error
		switch holder, _ := view.Session(v.Holder); {
		case !v.Removed || v.Purged:
			return nil
		case holder.Janitor:
			ended, err = true, s.store.Do(ctx, state.ExpireSession{Session: v.Holder})
		case ended && (v.Holder != 0 || v.Unsealed > 0 && v.Undecided == "" && view.FrozenSeq(id) != 0):
			err = s.opts.Runtime.Sleep(ctx, recoveryPoll)
		default:
			return nil
		}
		if err != nil {
			return errs.Wrap(err, "end the garbage collection of volume %s", v.FullName())
		}
	}
}
