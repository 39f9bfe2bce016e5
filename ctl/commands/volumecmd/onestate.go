package volumecmd

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// removalTimeout bounds the removal of a temporary snapshot, which is attempted even after a signal.
const removalTimeout = 5 * time.Second

// openOneState opens a volume so that all reads show the same state, whatever is written meanwhile.
//
// It opens a temporary snapshot and removes that at once. The handle keeps the snapshot's data, and nothing is
// left behind if the process dies. The cell may refuse a snapshot, for example to a read-only user or at a quota. The
// volume itself is then opened, and a read fails if the volume has lost some of that state.
func openOneState(ctx context.Context, cell *client.Cell, name, class string) (*client.Volume, error) {
	options := client.OpenOptions{Class: class, Fixed: true}
	vol, err := cell.Open(ctx, name, options)
	if err != nil || strings.Contains(vol.Name(), "@") {
		return vol, err
	}
	snapshot := name + "@export-" + strings.ToLower(rand.Text())
	if _, err := cell.CreateSnapshots(ctx, snapshot); err != nil {
		return vol, nil
	}
	_ = vol.Close() // It was only read, so an error loses nothing.
	vol, err = cell.Open(ctx, snapshot, options)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTimeout)
	defer cancel()
	if removalErr := cell.RemoveSnapshot(ctx, snapshot); removalErr != nil && err == nil {
		_ = vol.Close()
		return nil, errs.As(removalErr, errs.KindOf(removalErr), "").(*errs.Error).WithHint("strake snapshot rm %s --yes", snapshot)
	}
	return vol, err
}
