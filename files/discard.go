package files

import (
	"context"

	"strake/internal/task"
	"strake/proto/filespb"
)

// discardsAtOnce is the number of concurrent discards. Concurrency lets many of them share a stripe.
const discardsAtOnce = 128

// Discard discards sorted ranges of a data volume, and flushes it.
func Discard(ctx context.Context, rt task.Runtime, v Volume, ranges []*filespb.Range) error {
	runs := joinAdjacent(ranges)
	group, working := task.WithGroup(ctx, rt)
	for first := range min(len(runs), discardsAtOnce) {
		group.Go(func() error {
			for i := first; i < len(runs); i += discardsAtOnce {
				if err := v.Discard(working, runs[i].start.Offset(), int64(runs[i].count*BlockSize)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return v.Flush(ctx)
}

// run is consecutive blocks of a data volume.
type run struct {
	start Address
	count uint64
}

func joinAdjacent(ranges []*filespb.Range) (runs []run) {
	for _, r := range ranges {
		last := len(runs) - 1
		if last >= 0 && runs[last].start.Plus(runs[last].count) == Address(r.Address) {
			runs[last].count += r.Count
		} else {
			runs = append(runs, run{Address(r.Address), r.Count})
		}
	}
	return runs
}
