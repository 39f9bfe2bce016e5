package admin

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// TierStatus is the space of one tier. Sizes are in bytes.
type TierStatus struct {
	Tier          string `json:"tier"`
	Devices       uint32 `json:"devices"`
	Volumes       uint64 `json:"volumes"`
	TotalBytes    uint64 `json:"total_bytes"`
	UsedBytes     uint64 `json:"used_bytes"`
	ReservedBytes uint64 `json:"reserved_bytes"`
	OtherBytes    uint64 `json:"other_bytes"`
	// DataBytes and RoomBytes are the tier's part of those in CellStatus.
	DataBytes uint64 `json:"data_bytes"`
	RoomBytes uint64 `json:"room_bytes"`
}

func tiersFromPB(list []*pb.TierStatus) (out []TierStatus) {
	for _, t := range list {
		out = append(out, TierStatus{Tier: layout.Tier(t.Tier).String(), Devices: t.Devices, Volumes: t.Volumes,
			TotalBytes: t.TotalBytes, UsedBytes: t.UsedBytes, ReservedBytes: t.ReservedBytes, OtherBytes: t.OtherBytes,
			DataBytes: t.DataBytes, RoomBytes: t.RoomBytes})
	}
	return out
}

// MoveOptions say where a volume moves.
type MoveOptions struct {
	Tier       string // "hot" or "warm"
	Overcommit bool   // allow a size beyond the tier's capacity
}

// MoveVolume assigns a volume and its snapshots to a tier, and returns at once. The cell moves
// their data in the background while they stay in use; VolumeInfo.OffTierBytes shows what is
// left. Errors: ErrNotFound, ErrInvalidArgument (also for a tier with too few servers),
// ErrNoSpace.
func (c *Client) MoveVolume(ctx context.Context, name string, o MoveOptions) (VolumeInfo, error) {
	op := "move volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	tier, err := layout.ParseTier(o.Tier)
	if err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	r, err := pb.NewTiersClient(c.session.Conn.Leader()).MoveVolume(ctx, &pb.MoveVolumeRequest{Tenant: n.Tenant, Name: n.Volume, Tier: uint32(tier), Overcommit: o.Overcommit})
	return volumeInfo(r.GetVolume()), errs.Wrap(err, "%s", op)
}
