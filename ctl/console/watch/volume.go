package watch

import (
	"context"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// requestTimeout bounds the requests that a page sends directly to the cell.
const requestTimeout = 3 * time.Second

// Volume is a volume's health, and one page of its snapshots.
type Volume struct {
	client.Explanation
	Snapshots []client.SnapshotInfo
	Next      uint64 // where the next page starts; 0 means there is none
}

// Volume asks the cell about a volume, and for up to most snapshots after an ID.
func (w *Watcher) Volume(ctx context.Context, name string, after uint64, most int) (v Volume, err error) {
	cell := w.cell.Load()
	if cell == nil {
		return v, errs.New(errs.Unavailable, "look up volume "+name, "the console is not connected to the cell")
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if v.Explanation, err = cell.ExplainVolume(ctx, name); err != nil {
		return v, err
	}
	v.Snapshots, v.Next, err = cell.Snapshots(ctx, name, after, most, false)
	return v, err
}
