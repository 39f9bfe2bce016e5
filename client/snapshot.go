package client

import (
	"context"

	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// OpenSnapshot opens a snapshot or a tag for reading, as `volume@name` or, for a tag,
// `volume@digest`. The handle stays readable until it is closed, even if the snapshot is
// removed. Errors: ErrNotFound, ErrUnavailable, ErrConflict (see OpenDigest).
func (c *Cell) OpenSnapshot(ctx context.Context, name string) (*Volume, error) {
	if n, err := layout.ParseVolumeName(name); err == nil && n.Snapshot == "" {
		return nil, errs.New(errs.InvalidArgument, "open snapshot "+name, "this is a volume's name").WithHint("name a snapshot as volume@name")
	}
	return c.Open(ctx, name, OpenOptions{})
}

func (c *Cell) openSnapshot(ctx context.Context, n layout.VolumeName, _ OpenOptions, class layout.Class) (*Volume, error) {
	if layout.IsDigest(n.Snapshot) {
		return c.openDigest(ctx, "open tag "+n.String(), n, class)
	}
	return c.openPinned(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}, class)
}

// openPinned opens a snapshot and pins it in the session. Segments may be sealed or moved
// while their headers are read, so it tries again with a fresh view.
func (c *Cell) openPinned(ctx context.Context, request *pb.OpenSnapshotRequest, class layout.Class) (*Volume, error) {
	for try := 1; ; try++ {
		r, err := c.session.Pin(ctx, request)
		if err != nil {
			return nil, err
		}
		v := c.newVolume(r.Open.Volume, r.Snapshot, class)
		if err = v.m.LoadSnapshot(ctx, r.Open, layout.Seq(r.Snapshot.Seq)); err == nil {
			return v, nil
		}
		c.session.Unpin(ctx, r.Snapshot.Id)
		if try == volmap.LoadTries || ctx.Err() != nil {
			return nil, err
		}
	}
}
