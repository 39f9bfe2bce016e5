package client

import (
	"context"

	"strake/client/internal/volume"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// OpenOptions control how a volume is opened.
type OpenOptions struct {
	// Write takes the volume's lease. Without it, the handle reads what was durable when it was opened, or at
	// the last Refresh. If garbage collection has freed some of that data since, the handle refreshes itself.
	Write bool
	// Fixed makes a read fail with ErrConflict instead of refreshing the handle, so that all reads
	// between two calls of Refresh show one state of the volume.
	Fixed bool
	// Force takes the lease from a live writer, which is fenced immediately.
	Force bool
	// Class is the QoS class of this handle's I/O; "" is Config.Class, or else the volume's default.
	Class string
	// Resumable records this writer in the cell, so that it can Resume later.
	Resumable bool
	// Resume continues the handle that had reached this position. A writer takes the
	// lease from its own earlier session without Force. Open fails with ErrConflict if
	// another writer has opened the volume since, if a write that had been acknowledged
	// is lost, or if the name refers to other data.
	Resume *Position

	salvage *Salvage // if not nil, open what is left of a damaged log
	index   bool     // it may be the index volume of a file system
	dense   bool     // see reader.Reader.Dense
	noWait  bool     // see volume.Flow.Salvage
}

// Open opens a volume, or a snapshot (volume@snapshot) for reading. If the previous
// writer did not close the volume, opening it for writing recovers it first; every
// flushed write is preserved. Reading a standby's replica opens its newest step, which is the latest
// snapshot or tag that the standby has copied.
//
// Errors: ErrNotFound, ErrLeaseHeld (names the holder), ErrUndecided (names the server
// and shard that must come back), ErrUnavailable. If ctx ends before the metadata
// service responds to an open for writing, Open takes up to 2 s longer to release any
// lease that it acquired.
func (c *Cell) Open(ctx context.Context, name string, o OpenOptions) (v *Volume, err error) {
	if err := c.checkRDMA(); err != nil {
		return nil, errs.Wrap(err, "open volume %s", name)
	}
	if o.salvage != nil { // a salvage does not wait for servers that are down
		return c.open(ctx, name, o)
	}
	err = c.session.RideOut(ctx, "open", name, func() (err error) {
		v, err = c.open(ctx, name, o)
		return err
	})
	return v, err
}

func (c *Cell) open(ctx context.Context, name string, o OpenOptions) (*Volume, error) {
	op := "open volume " + name
	n, err := layout.ParseVolumeNameIn(c.Tenant(), name)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	flow, err := c.flow(ctx, op, o.Class)
	if err != nil {
		return nil, err
	}
	flow.Dense, flow.Salvage, flow.Fixed = o.dense, o.noWait, o.Fixed
	flow.Plain = !o.Write && !o.index
	var h *volume.Handle
	switch {
	case n.Snapshot != "" && o.Write:
		return nil, errs.New(errs.ReadOnly, op, "a snapshot is read-only").WithHint("clone it to get a writable volume: `strake volume clone %s NAME`", name)
	case n.Snapshot != "" && o.salvage != nil && !layout.IsDigest(n.Snapshot):
		h, o.salvage.Cut, err = c.volumes.OpenDamagedSnapshot(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}, flow)
	case n.Snapshot != "":
		h, err = c.openSnapshot(ctx, n, flow)
	case o.Write:
		h, err = c.volumes.OpenWriter(ctx, n, volume.WriteOptions{Flow: flow, Force: o.Force, Resumable: o.Resumable, Resume: (*volume.Position)(o.Resume)})
	case o.salvage != nil:
		h, o.salvage.Cut, err = c.volumes.OpenDamaged(ctx, n, flow)
	default:
		h, err = c.volumes.OpenReader(ctx, n, flow)
		if errs.KindOf(err) == errs.ReadOnly {
			h, err = c.openNewestStep(ctx, n, flow, err)
		}
	}
	if err == nil && !o.Write && o.Resume != nil {
		err = h.ResumeReader(ctx, volume.Position(*o.Resume))
	}
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	return &Volume{c, h}, nil
}

// openNewestStep opens the newest step of a standby's replica. If n has no such step, it returns refusal, the error
// from opening the volume itself.
func (c *Cell) openNewestStep(ctx context.Context, n layout.VolumeName, flow volume.Flow, refusal error) (*volume.Handle, error) {
	replica, _ := pb.NewStandbysClient(c.Internal().Leader()).GetReplica(ctx, &pb.GetReplicaRequest{Tenant: n.Tenant, Volume: n.Volume})
	if replica.GetNewest() == nil {
		return nil, refusal
	}
	return c.volumes.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: replica.Newest.Snapshot}, flow)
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

func (c *Cell) openSnapshot(ctx context.Context, n layout.VolumeName, flow volume.Flow) (*volume.Handle, error) {
	if layout.IsDigest(n.Snapshot) {
		return c.openDigest(ctx, "open tag "+n.String(), n, flow)
	}
	return c.volumes.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}, flow)
}
