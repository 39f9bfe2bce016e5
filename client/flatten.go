package client

import (
	"context"

	"strake/internal/errs"
	"strake/proto/pb"
)

// FlattenVolume starts making a clone independent of its origin. The volume's writer, or
// a chunk server if it has none, copies the shared data in the background.
// VolumeInfo.Inherited shows what remains, and Origin is empty when it is done. The
// clone's earlier snapshots keep the origin until they are removed. If stop is set,
// flattening stops and copied data stays. Errors: ErrNotFound.
func (c *Cell) FlattenVolume(ctx context.Context, name string, stop bool) (VolumeInfo, error) {
	op := "flatten volume " + name
	n, err := parseName(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	r, err := call(ctx, c, op, func(ctx context.Context, m pb.MetaClient) (*pb.FlattenVolumeReply, error) {
		return m.FlattenVolume(ctx, &pb.FlattenVolumeRequest{Tenant: n.Tenant, Name: n.Volume, Stop: stop})
	})
	return volumeInfo(r.GetVolume()), errs.Wrap(err, "%s", op)
}
