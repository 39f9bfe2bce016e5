package export

import (
	"cmp"
	"context"
	"strings"

	"strake/client"
)

// Refresh picks up the volume's size after a resize, and notices a lost lease or a removed
// volume while there are no requests.
//
// For a snapshot it returns client.ErrNotFound if the snapshot was removed, and client.ErrConflict if
// its name now refers to other data. The export still serves the content that it opened.
func (v *Volume) Refresh(ctx context.Context) error {
	if strings.Contains(v.name, "@") {
		return v.checkSnapshot(ctx)
	}
	var info client.VolumeInfo
	var lookup error // the lookup's error; it goes to retry only if the lease is lost
	err := v.retry(ctx, func(ctx context.Context, h *client.Volume) error {
		if err := h.Err(); err != nil {
			return err
		}
		info, lookup = v.confirm(ctx, h)
		if lostLease(lookup) {
			return lookup
		}
		return nil
	})
	if err = cmp.Or(err, lookup); err != nil || info.Size == v.Size() {
		return err
	}
	return v.handle.Load().Refresh(ctx)
}

func (v *Volume) checkSnapshot(ctx context.Context) error {
	info, err := v.cell.Snapshot(ctx, v.name)
	if err != nil {
		return err
	}
	if last := v.checked.Load(); last != nil && last.id == info.ID {
		return last.err
	}
	err = CheckSameSnapshot(ctx, v.cell, v.name, v.Position(), v.Size())
	if err == nil || client.KindOf(err) == client.ErrConflict {
		v.checked.Store(&snapshotCheck{info.ID, err})
	}
	return err
}

// snapshotCheck records whether the snapshot with this ID has the export's content.
type snapshotCheck struct {
	id  uint64
	err error
}
