package admin

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

// callSpace sends a request to the metadata leader's Space service.
func callSpace[Q, R any](ctx context.Context, c *Client, op string,
	method func(pb.SpaceClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) (R, error) {
	defer c.session.BeginWait(op, "the metadata leader has not answered yet")()
	reply, err := method(pb.NewSpaceClient(c.session.Conn.Leader()), ctx, request)
	return reply, errs.Wrap(err, "%s", op)
}

// seconds rounds a duration up.
func seconds(op string, d time.Duration) (uint64, error) {
	if d < 0 {
		return 0, errs.New(errs.InvalidArgument, op, "the duration %v is negative", d)
	}
	return (uint64(d) + uint64(time.Second) - 1) / uint64(time.Second), nil
}

// ReserveSpace guarantees a volume the space for its whole size, or withdraws the guarantee. Errors:
// ErrNotFound, ErrNoSpace if the tier or the tenant's quota has too little.
func (c *Client) ReserveSpace(ctx context.Context, name string, reserve bool) (VolumeInfo, error) {
	op := "set volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	r, err := callSpace(ctx, c, op, pb.SpaceClient.ReserveSpace, &pb.ReserveSpaceRequest{Tenant: n.Tenant, Name: n.Volume, Reserve: reserve})
	return volumeInfo(r.GetVolume()), err
}

// ReleaseEmergencyReserve lets a volume write into the emergency reserve of a full cell, for at
// most 24 hours. A duration of 0 withdraws the permission. Only administrators may call it. Errors:
// ErrNotFound, ErrInvalidArgument, ErrPermissionDenied.
func (c *Client) ReleaseEmergencyReserve(ctx context.Context, name string, d time.Duration) (VolumeInfo, error) {
	op := "release the emergency reserve for " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	request := &pb.ReleaseEmergencyReserveRequest{Tenant: n.Tenant, Name: n.Volume}
	if request.Seconds, err = seconds(op, d); err != nil {
		return VolumeInfo{}, err
	}
	r, err := callSpace(ctx, c, op, pb.SpaceClient.ReleaseEmergencyReserve, request)
	return volumeInfo(r.GetVolume()), err
}

// CheckImport returns ErrNoSpace if a volume's tenant stores too much for new data. The cell
// cannot tell an import from an overwrite, so a program that imports asks first.
func (c *Client) CheckImport(ctx context.Context, name string) error {
	op := "import into " + name
	n, err := c.session.ParseVolume(op, name)
	if err == nil {
		_, err = callSpace(ctx, c, op, pb.SpaceClient.GetImportAdmission, &pb.GetImportAdmissionRequest{Tenant: n.Tenant})
	}
	return err
}

// CellSettings are what an administrator can set for a whole cell.
type CellSettings struct {
	// KeepRemoved is how long a removed volume can be undeleted. The default is 24 hours.
	KeepRemoved time.Duration `json:"keep_removed_ns"`
}

// CellChange sets the settings that are not nil.
type CellChange struct {
	KeepRemoved *time.Duration // in whole seconds, at most 366 days
	Purge       bool           // allow a KeepRemoved that purges volumes at once
}

// CellSettings returns the cell's settings.
func (c *Client) CellSettings(ctx context.Context) (CellSettings, error) {
	r, err := callSpace(ctx, c, "look up the cell's settings", pb.SpaceClient.GetCellSettings, &pb.GetCellSettingsRequest{})
	return cellSettings(r), err
}

// SetCellSettings changes the cell's settings. KeepRemoved also applies to volumes that are
// removed already. Errors: ErrInvalidArgument, ErrConflict (see CellChange.Purge).
func (c *Client) SetCellSettings(ctx context.Context, change CellChange) (CellSettings, error) {
	const op = "change the cell's settings"
	request := &pb.SetCellSettingsRequest{Command: c.session.NewCommand(), Purge: change.Purge}
	if change.KeepRemoved != nil {
		keep, err := seconds(op, *change.KeepRemoved)
		if err != nil {
			return CellSettings{}, err
		}
		request.KeepRemovedSeconds = &keep
	}
	r, err := callSpace(ctx, c, op, pb.SpaceClient.SetCellSettings, request)
	return cellSettings(r), err
}

func cellSettings(r *pb.CellSettings) CellSettings {
	return CellSettings{KeepRemoved: time.Duration(r.GetKeepRemovedSeconds()) * time.Second}
}
