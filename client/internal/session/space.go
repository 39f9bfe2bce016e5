package session

import (
	"context"

	"strake/internal/errs"
	"strake/proto/pb"
)

// space returns the client of the metadata service's space calls.
func (l Lease) space() pb.SpaceClient { return pb.NewSpaceClient(l.Session.Leader) }

// ReportSpace reports the volume's garbage, and returns how urgently it must be collected.
func (l Lease) ReportSpace(ctx context.Context, r *pb.ReportSpaceRequest) (*pb.ReportSpaceReply, error) {
	r.Session, r.Volume, r.Epoch = uint64(l.SessionID), uint64(l.Volume), uint64(l.Epoch)
	reply, err := l.space().ReportSpace(ctx, r)
	return reply, errs.Wrap(err, "report garbage")
}

// ListHeld returns the volume's snapshots, and a page of the segments that they hold. Error:
// Version if the cell cannot record a compaction yet.
func (l Lease) ListHeld(ctx context.Context, after uint64) (*pb.ListHeldSegmentsReply, error) {
	reply, err := l.space().ListHeldSegments(ctx, &pb.ListHeldSegmentsRequest{Volume: uint64(l.Volume), After: after})
	return reply, errs.Wrap(err, "list the segments that snapshots hold")
}

// SnapshotMap returns the information needed to load the map of one of the volume's snapshots. The snapshot
// may be removed at any time.
func (l Lease) SnapshotMap(ctx context.Context, id uint64) (*pb.OpenVolumeReply, error) {
	open, err := l.space().GetSnapshotMap(ctx, &pb.GetSnapshotMapRequest{Volume: uint64(l.Volume), Snapshot: id})
	if err != nil {
		return nil, errs.Wrap(err, "look up the map of snapshot %d", id)
	}
	l.Session.learnView(open)
	return open, nil
}

// learnView records the placements of the segments that a map is loaded from.
func (s *Session) learnView(open *pb.OpenVolumeReply) {
	s.Places.Learn(open.Segments, open.Servers)
	for _, a := range open.Ancestors {
		s.Places.Learn(a.Segments, nil)
	}
}
