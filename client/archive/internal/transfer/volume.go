package transfer

import (
	"cmp"
	"context"
	"time"

	"strake/client"
)

// ReleaseTimeout bounds the cleanup after a failure.
const ReleaseTimeout = 3 * time.Second

// Resize sets a volume's size, and discards any data beyond the new size.
func Resize(ctx context.Context, cell *client.Cell, name string, size int64) error {
	v, err := cell.Volume(ctx, name)
	if err != nil || v.Size == size {
		return err
	}
	_, err = cell.ResizeVolumeWith(ctx, name, client.ResizeOptions{Size: size, Shrink: size < v.Size, Overcommit: true})
	return err
}

// CloseVolume closes a volume and returns the first error. After a failure or a cancellation it
// still tries to release the lease, so that the next attempt need not wait.
func CloseVolume(ctx context.Context, vol *client.Volume, failure error) error {
	if failure != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), ReleaseTimeout)
		defer cancel()
	}
	return cmp.Or(failure, vol.CloseContext(ctx))
}
