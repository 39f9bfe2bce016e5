package files

import (
	"context"

	"strake/internal/files/filespb"
	"strake/internal/task"
)

// discardsAtOnce lets many discards share a stripe.
const discardsAtOnce = 128

// Discard discards sorted ranges of a data volume, and flushes it.
func Discard(ctx context.Context, rt task.Runtime, v Volume, ranges []*filespb.Range) error {
	var runs [][2]uint64
	for _, r := range ranges {
		if n := len(runs); n > 0 && runs[n-1][1] == r.Address {
			runs[n-1][1] += r.Count
		} else {
			runs = append(runs, [2]uint64{r.Address, r.Address + r.Count})
		}
	}
	group, working := task.WithGroup(ctx, rt)
	for first := range min(len(runs), discardsAtOnce) {
		group.Go(func() (err error) {
			for i := first; i < len(runs) && err == nil; i += discardsAtOnce {
				err = v.Discard(working, int64(runs[i][0]*BlockSize), int64((runs[i][1]-runs[i][0])*BlockSize))
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return v.Flush(ctx)
}
