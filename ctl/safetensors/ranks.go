package safetensors

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/errs"
)

const closeConcurrency = 16

// rankVolumes reads the data of a checkpoint's ranks. It opens a rank's snapshot at its first read and keeps it
// open, because most tensors have a piece in each. It is safe for concurrent use.
type rankVolumes struct {
	cell  *client.Cell
	ranks []checkpoint.Rank
	open  []rankVolume // by rank
}

type rankVolume struct {
	mu     sync.Mutex     // held during the open, so that other reads wait for it
	volume *client.Volume // guarded by mu; nil until it is open
}

func newRankVolumes(cell *client.Cell, ranks []checkpoint.Rank) *rankVolumes {
	return &rankVolumes{cell: cell, ranks: ranks, open: make([]rankVolume, len(ranks))}
}

func (r *rankVolumes) read(ctx context.Context, rank int64, p []byte, offset int64) error {
	volume, err := r.volume(ctx, rank)
	if err == nil {
		// A batch of two ranges becomes one read, but starts no read-ahead. That would take tens of MiB for each
		// rank, and the export has its own reads in flight.
		half := int64(len(p) / 2)
		err = volume.ReadBatch(ctx, []client.Range{{Offset: offset, Buf: p[:half]}, {Offset: offset + half, Buf: p[half:]}})
	}
	return errs.Wrap(err, "read the data of rank %d", rank)
}

func (r *rankVolumes) volume(ctx context.Context, rank int64) (_ *client.Volume, err error) {
	v := &r.open[rank]
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.volume == nil {
		v.volume, err = r.cell.Open(ctx, r.ranks[rank].Snapshot, client.OpenOptions{Class: checkpoint.Class})
	}
	return v.volume, err
}

// close must follow all reads.
func (r *rankVolumes) close() {
	var group errgroup.Group
	group.SetLimit(closeConcurrency)
	for rank := range r.open {
		if volume := r.open[rank].volume; volume != nil {
			group.Go(volume.Close)
		}
	}
	_ = group.Wait() // The volumes were only read, so a failure loses nothing.
}
