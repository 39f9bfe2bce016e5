package client

import (
	"context"
	"fmt"

	"strake/proto/pb"
)

// VolumeByID describes a volume as Volume does, and is cheap enough to poll: it leaves
// out SnapshotBytes, Lost and LostHint. It also finds a volume that has been removed and
// not yet purged. Error: ErrNotFound.
func (c *Cell) VolumeByID(ctx context.Context, id uint64) (VolumeInfo, error) {
	r, err := call(ctx, c, fmt.Sprintf("look up volume %d", id), func(ctx context.Context, m pb.MetaClient) (*pb.GetVolumeReply, error) {
		return m.GetVolume(ctx, &pb.GetVolumeRequest{Id: id})
	})
	return volumeInfo(r.GetVolume()), err
}
