package server

import (
	"cmp"
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxReason limits the reason for the removal of an archive, in bytes.
const maxReason = 256

// witness implements pb.WitnessServer, through which strake's own programs report events that the
// leader cannot observe itself, such as a mount or the removal of an archive. Its calls are recorded in the
// audit log like any other.
type witness struct {
	pb.UnimplementedWitnessServer
	s *Server
}

func (w witness) OpenForWriting(ctx context.Context, r *pb.OpenReport) (*pb.Witnessed, error) {
	return w.OpenForReading(ctx, r)
}

func (w witness) OpenForReading(ctx context.Context, r *pb.OpenReport) (*pb.Witnessed, error) {
	view, err := w.s.store.Read(ctx)
	if err == nil {
		_, err = view.Resolve(wire.RefIn(r.GetTenant(), r.GetVolume(), r.GetId()))
	}
	if err == nil && len(r.GetCertificate()) > 0 {
		w.s.issuer.NoteChain(r.GetCertificate())
	}
	return &pb.Witnessed{}, err
}

func (w witness) RemoveArchive(_ context.Context, r *pb.RemovalReport) (*pb.Witnessed, error) {
	n, err := layout.ParseVolumeName(cmp.Or(r.GetTenant(), layout.DefaultTenant) + "/" + r.GetVolume() + "@" + r.GetArchive())
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "")
	}
	w.s.leader.EventLog.AddOfVolume(n, "archive-removed", n.String()+": "+wire.Clip(r.GetReason(), maxReason))
	return &pb.Witnessed{}, nil
}
