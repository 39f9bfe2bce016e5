package worker

import (
	"context"
	"time"

	"strake/client"
)

// dirtied is which part of a working set is overwritten before it is cleaned, one block
// of so many. Garbage is spread thinly over everything, so that cleaning moves several
// times what was overwritten.
const dirtied = 5

// clean is a cleaner's load: it overwrites a part of the working set in places drawn
// at random, cleans the volume as long as anything is worth it, and begins again. What
// counts is the live data that was moved. The first round runs to its end, however short the run.
func (l *load) clean(ctx context.Context, r *recorder, seconds float64) error {
	timed, cancel := context.WithTimeout(ctx, time.Duration(seconds*float64(time.Second)))
	defer cancel()
	for s := l.slot(r, 0); ctx.Err() == nil; ctx = timed {
		if err := s.overwrite(ctx, l.job.Size/l.job.Case.Block/dirtied); err != nil {
			return unlessOver(ctx, err)
		}
		began := time.Now()
		moved, err := l.volume.Clean(ctx)
		r.Add(began, int(moved.Moved))
		if err != nil {
			return unlessOver(ctx, err)
		}
	}
	return nil
}

// overwrite issues n writes at the case's queue depth, and flushes them.
func (s *slotLoad) overwrite(ctx context.Context, n int64) error {
	var under []*client.Completion
	for range n {
		off, p := s.place()
		s.content.fill(p, off, s.job.Gen)
		under = append(under, s.volume.WriteAsync(p, off))
		if len(under) <= s.job.Case.Depth {
			continue
		}
		if err := under[0].Wait(ctx); err != nil {
			return err
		}
		under = under[1:]
	}
	for _, c := range under {
		if err := c.Wait(ctx); err != nil {
			return err
		}
	}
	return s.volume.Flush(ctx)
}

// unlessOver drops an error that came of the load's end.
func unlessOver(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
