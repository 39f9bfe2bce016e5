package task

import (
	"context"
	"time"
)

// Backoff is a retry policy with exponential delays.
type Backoff struct {
	First   time.Duration // the delay after the first failure; it doubles after each further one
	Max     time.Duration // the longest delay; 0 means no limit
	Tries   int           // the most attempts; 0 means no limit
	Timeout time.Duration // an attempt that fails later than this after the start is the last; 0 means no limit
}

// Delay returns how long to wait after the nth failure in a row, counted from 1.
func (b Backoff) Delay(n int) time.Duration {
	limit := b.Max
	if limit == 0 {
		limit = 1 << 61
	}
	d := b.First
	for ; n > 1 && 0 < d && d < limit; n-- {
		d *= 2
	}
	return min(d, limit)
}

// Retry calls attempt until it returns false, the policy's limits are reached or ctx ends.
// It returns the error of the last attempt.
func (b Backoff) Retry(ctx context.Context, rt Runtime, attempt func() (retry bool, err error)) error {
	start := rt.Now()
	for n := 1; ; n++ {
		retry, err := attempt()
		if !retry || n == b.Tries || b.Timeout > 0 && rt.Now().Sub(start) > b.Timeout {
			return err
		}
		if ctx.Err() != nil || rt.Sleep(ctx, b.Delay(n)) != nil {
			return err
		}
	}
}
