package admin

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

func (c *Client) operations() pb.OperationsClient {
	return pb.NewOperationsClient(c.session.Conn.Leader())
}

// RenameVolume gives a volume or a file system another name within its tenant. Its snapshots, tags, shares
// and policy move to the new name, and readers that have it open are not interrupted. Archives keep the old
// name.
//
// Errors: ErrNotFound, ErrExists, ErrLeaseHeld (it has a writer), ErrBusy (it is mounted, has an evicted tag, or
// belongs to Kubernetes).
func (c *Client) RenameVolume(ctx context.Context, name, newName string) (VolumeInfo, error) {
	op := "rename volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	to, err := layout.ParseVolumeNameIn(n.Tenant, newName)
	switch {
	case err != nil:
		return VolumeInfo{}, errs.As(err, errs.InvalidArgument, "%s", op)
	case to.Snapshot != "":
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "%s names a snapshot", newName)
	case to.Tenant != n.Tenant:
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "a volume stays in its tenant, %s", n.Tenant).WithHint("share a tag of it, and clone that")
	}
	defer c.session.BeginWait(op, "waiting for the metadata leader, or for the name server to stop")()
	renaming, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	r, err := c.operations().RenameVolume(renaming, &pb.RenameVolumeRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Name: n.Volume, NewName: to.Volume})
	if err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	return c.volumeWith(ctx, to, r.Warnings)
}

func (c *Client) volumeWith(ctx context.Context, n layout.VolumeName, warnings []string) (VolumeInfo, error) {
	v, err := c.Volume(ctx, n.Tenant+"/"+n.Volume)
	v.Warnings = warnings
	return v, err
}

// GeometryOptions say which geometry a volume gets.
type GeometryOptions struct {
	K, M       int
	Overcommit bool // allow a geometry with which the volume's size exceeds the cell's capacity
	// WeakenClones allows a lower M although the volume's clones, which share its data, then survive fewer failures too.
	WeakenClones bool
}

// SetGeometry changes the geometry of a volume or a file system with its snapshots, and returns at once. Garbage
// collection rewrites the data while it stays in use; VolumeInfo.ReshapeBytes shows what is left.
//
// Errors: ErrNotFound, ErrInvalidArgument (also for too few servers), ErrNoSpace, ErrPermissionDenied, ErrConflict (see WeakenClones).
func (c *Client) SetGeometry(ctx context.Context, name string, o GeometryOptions) (VolumeInfo, error) {
	op := "change the geometry of " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	if o.K < 1 || o.K > layout.MaxData || o.M < 1 || o.M > layout.MaxParity {
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "invalid geometry %d+%d", o.K, o.M).WithHint("k is 1 to %d, m is 1 to %d", layout.MaxData, layout.MaxParity)
	}
	r, err := c.operations().SetGeometry(ctx, &pb.SetGeometryRequest{Tenant: n.Tenant, Name: n.Volume, K: uint32(o.K), M: uint32(o.M), Overcommit: o.Overcommit, WeakenClones: o.WeakenClones})
	if err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	return c.volumeWith(ctx, n, r.Warnings)
}

// DrainOptions say what to drain: a server, or else a device.
type DrainOptions struct {
	Server, Device uint64
	// Narrow lowers k of the volumes that would be too wide for the rest of the cell.
	Narrow bool
	// AtRisk accepts that data no longer survives the loss of a zone, a rack or a host. Without it, such a drain is
	// refused with ErrConflict.
	AtRisk bool
}

// Drain is equivalent to ChangeServer or ChangeDevice with DrainDevices, but also describes the geometries
// that it has changed.
func (c *Client) Drain(ctx context.Context, o DrainOptions) (devices []uint64, narrowed []string, _ error) {
	r := &pb.ChangeDevicesRequest{Command: c.session.NewCommand(), Change: pb.ChangeDevicesRequest_DRAIN, Server: o.Server, Narrow: o.Narrow, AtRisk: o.AtRisk}
	if o.Server == 0 {
		r.Devices = []uint64{o.Device}
	}
	reply, err := pb.NewMetaClient(c.session.Conn.Leader()).ChangeDevices(ctx, r)
	return reply.GetDevices(), reply.GetNarrowed(), errs.Wrap(err, "change devices")
}

// SetMaintenance puts a server into maintenance for the duration d, during which its absence starts no
// rebuild. A d of 0 ends the maintenance. It returns the time at which the maintenance ends. If data loses
// its redundancy, the rebuild starts anyway, unless atRisk is set.
//
// Errors: ErrNotFound, ErrConflict (data would be unreadable or, without atRisk, have no redundancy).
func (c *Client) SetMaintenance(ctx context.Context, server uint64, d time.Duration, atRisk bool) (until time.Time, err error) {
	until, _, err = c.SetMaintenanceWithWarnings(ctx, server, d, atRisk)
	return until, err
}

// SetMaintenanceWithWarnings is like SetMaintenance, but also returns warnings about which writes may wait
// while the server is down.
func (c *Client) SetMaintenanceWithWarnings(ctx context.Context, server uint64, d time.Duration, atRisk bool) (until time.Time, warnings []string, _ error) {
	r, err := c.operations().SetMaintenance(ctx, &pb.SetMaintenanceRequest{Server: server, Seconds: uint64((max(d, 0) + time.Second - 1) / time.Second), AtRisk: atRisk})
	return unixTime(r.GetUntilUnix()), r.GetWarnings(), errs.Wrap(err, "set the maintenance of server %d", server)
}
