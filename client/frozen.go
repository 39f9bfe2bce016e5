package client

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// frozen is the snapshot that a handle reads.
type frozen struct {
	id  uint64
	seq layout.Seq
}

// OpenSnapshot opens a snapshot or a tag for reading, as `volume@name` or, for a tag,
// `volume@digest`. The handle stays readable until it is closed, even if the snapshot is
// removed. Errors: ErrNotFound, ErrUnavailable, ErrConflict (see OpenDigest).
func (c *Cell) OpenSnapshot(ctx context.Context, name string) (*Volume, error) {
	if n, err := layout.ParseVolumeName(name); err == nil && n.Snapshot == "" {
		return nil, errs.New(errs.InvalidArgument, "open snapshot "+name, "this is a volume's name").WithHint("name a snapshot as volume@name")
	}
	return c.Open(ctx, name, OpenOptions{})
}

// findSnapshot parses volume@snapshot, or volume@digest, of which it looks up the tag's
// name.
func (c *Cell) findSnapshot(ctx context.Context, op, name string) (layout.VolumeName, error) {
	n, err := parseSnapshot(op, name)
	if err != nil || !layout.IsDigest(n.Snapshot) {
		return n, err
	}
	f, err := c.tagByDigest(ctx, op, n)
	if err == nil {
		n.Snapshot = f.Name
	}
	return n, err
}

func (c *Cell) openFrozen(ctx context.Context, n layout.VolumeName, _ OpenOptions) (*Volume, error) {
	if layout.IsDigest(n.Snapshot) {
		return c.openDigest(ctx, "open tag "+n.String(), n)
	}
	return c.openPinned(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot})
}

// openPinned opens a snapshot and has the session keep it. Segments may be sealed
// or moved while their headers are read; a fresh view helps then.
func (c *Cell) openPinned(ctx context.Context, request *pb.OpenSnapshotRequest) (*Volume, error) {
	for try := 1; ; try++ {
		r, err := c.session.Pin(ctx, request)
		if err != nil {
			return nil, err
		}
		v := c.newVolume(r.Open.Volume)
		v.name = layout.VolumeName{Tenant: r.Snapshot.Tenant, Volume: r.Snapshot.VolumeName, Snapshot: r.Snapshot.Name}.String()
		v.frozen = &frozen{id: r.Snapshot.Id, seq: layout.Seq(r.Snapshot.Seq)}
		if err = v.loadAll(ctx, r.Open, v.frozen.seq); err == nil {
			return v, nil
		}
		c.session.Unpin(ctx, r.Snapshot.Id)
		if try == followTries || ctx.Err() != nil {
			return nil, err
		}
	}
}
