package admin

import (
	"context"

	"strake/internal/errs"
	"strake/proto/pb"
)

// QoSChange holds changes to a volume's QoS settings. Fields that are empty or nil leave a setting unchanged.
type QoSChange struct {
	Class string // for the handles that were opened without one
	// The limits are per second, for the reads and writes of all clients together. A value of 0 removes the
	// limit.
	LimitBytes, LimitOps *int64
}

// SetVolumeQoS changes the class and the rate limit of a volume and its snapshots. Open handles pick up the
// change within a second. Errors: ErrNotFound, ErrInvalidArgument, ErrPermissionDenied if the tenant may
// not use the class.
func (c *Client) SetVolumeQoS(ctx context.Context, name string, change QoSChange) (VolumeInfo, error) {
	op := "set volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	request := &pb.SetVolumeQosRequest{Tenant: n.Tenant, Name: n.Volume, LimitBytes: change.LimitBytes, LimitOps: change.LimitOps}
	if change.Class != "" {
		class, err := c.session.ClassNumber(ctx, op, change.Class)
		if err != nil {
			return VolumeInfo{}, err
		}
		request.Class = uint32(class)
	}
	defer c.session.BeginWait(op, "the metadata leader has not answered yet")()
	r, err := pb.NewVolumeQosClient(c.session.Conn.Leader()).SetVolumeQos(ctx, request)
	return volumeInfo(r.GetVolume()), errs.Wrap(err, "%s", op)
}
