package session

import (
	"context"

	"strake/internal/errs"
	"strake/proto/pb"
)

// space returns the client of the metadata service's space calls. Error: Version if the
// session cannot make them.
func (l Lease) space() (pb.SpaceClient, error) {
	if l.Session.Leader == nil {
		return nil, errs.New(errs.Version, "", "the metadata service takes no reports about space")
	}
	return pb.NewSpaceClient(l.Session.Leader), nil
}

// ReportSpace reports the volume's garbage, and returns how urgently it must be collected. Error: Version
// if the metadata leader is of an older release.
func (l Lease) ReportSpace(ctx context.Context, r *pb.ReportSpaceRequest) (*pb.ReportSpaceReply, error) {
	client, err := l.space()
	if err != nil {
		return nil, err
	}
	r.Session, r.Volume, r.Epoch = uint64(l.SessionID), uint64(l.Volume), uint64(l.Epoch)
	reply, err := client.ReportSpace(ctx, r)
	return reply, errs.Wrap(err, "report garbage")
}

// ListHeld returns the volume's snapshots, and a page of the segments that they hold. Error:
// Version if a metadata server is too old to record a compaction.
func (l Lease) ListHeld(ctx context.Context, after uint64) (*pb.ListHeldSegmentsReply, error) {
	client, err := l.space()
	if err != nil {
		return nil, err
	}
	reply, err := client.ListHeldSegments(ctx, &pb.ListHeldSegmentsRequest{Volume: uint64(l.Volume), After: after})
	return reply, errs.Wrap(err, "list the segments that snapshots hold")
}

// SnapshotMap returns the information needed to load the map of one of the volume's snapshots. The snapshot
// may be removed at any time.
func (l Lease) SnapshotMap(ctx context.Context, id uint64) (*pb.OpenVolumeReply, error) {
	client, err := l.space()
	if err != nil {
		return nil, err
	}
	open, err := client.GetSnapshotMap(ctx, &pb.GetSnapshotMapRequest{Volume: uint64(l.Volume), Snapshot: id})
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
