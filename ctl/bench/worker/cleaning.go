package worker

import (
	"context"
	"time"

	"strake/client"
)

// overwriteDivisor sets the fraction of the working set that is overwritten before cleaning (garbage
// collection): one block in this many. The garbage is spread thinly over the whole set, so cleaning moves
// several times as much data as was overwritten.
const overwriteDivisor = 5

// clean generates a cleaner's load. Each round overwrites part of the working set at random offsets, then
// cleans the volume until nothing is worth cleaning. It records the live bytes that were moved. The first
// round always completes, however short the run is.
func (l *load) clean(ctx context.Context, r *recorder, seconds float64) error {
	timed, cancel := context.WithTimeout(ctx, time.Duration(seconds*float64(time.Second)))
	defer cancel()
	for s := l.slot(r, 0); ctx.Err() == nil; ctx = timed {
		if err := s.overwrite(ctx, l.job.Size/l.job.Case.Block/overwriteDivisor); err != nil {
			return ignoreIfDone(ctx, err)
		}
		began := time.Now()
		moved, err := l.volume.Clean(ctx)
		r.Add(began, int(moved.Moved))
		if err != nil {
			return ignoreIfDone(ctx, err)
		}
	}
	return nil
}

// overwrite issues n writes at the case's queue depth, and flushes them.
func (s *slotLoad) overwrite(ctx context.Context, n int64) error {
	var inFlight []*client.Completion
	for range n {
		off, p := s.nextRange()
		s.content.fill(p, off, s.job.Gen)
		inFlight = append(inFlight, s.volume.WriteAsync(p, off))
		if len(inFlight) <= s.job.Case.Depth {
			continue
		}
		if err := inFlight[0].Wait(ctx); err != nil {
			return err
		}
		inFlight = inFlight[1:]
	}
	for _, c := range inFlight {
		if err := c.Wait(ctx); err != nil {
			return err
		}
	}
	return s.volume.Flush(ctx)
}

// ignoreIfDone returns err, or nil if ctx is done, because the end of the load then caused the error.
func ignoreIfDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
