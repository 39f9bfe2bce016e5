package export

import (
	"context"

	"strake/client"
)

// This file checks that a name still refers to the data that an export opened. Volumes and
// snapshots can be removed, and others created under their names.

// CheckSameVolume returns nil if name still refers to the volume that at belongs to. Errors: client.ErrNotFound,
// client.ErrConflict.
func CheckSameVolume(ctx context.Context, cell *client.Cell, name string, at client.Position) error {
	info, err := cell.Volume(ctx, name)
	if err == nil && info.ID != at.Volume {
		return replaced(name)
	}
	return err
}

// CheckSameSnapshot returns nil if name has the content of the snapshot with the given position and size.
// Errors: client.ErrNotFound, client.ErrConflict.
func CheckSameSnapshot(ctx context.Context, cell *client.Cell, name string, at client.Position, size int64) error {
	info, err := cell.Snapshot(ctx, name)
	if err != nil {
		return err
	}
	if info.Seq != at.Seq { // this avoids loading the map
		return replaced(name)
	}
	h, err := cell.OpenSnapshot(ctx, name) // only an open handle reveals the volume's ID
	if err != nil {
		return err
	}
	defer h.CloseContext(ctx)
	if h.Position() != at || h.Size() != size {
		return replaced(name)
	}
	return nil
}

func replaced(name string) error {
	return client.NewError(client.ErrConflict, "", "%s was replaced, and its name now refers to other data", name)
}
