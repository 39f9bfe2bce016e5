package writer

import (
	"context"
	"sync/atomic"
	"time"

	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/task"
)

// Completion is the outcome of a write or a flush. A Completion from WriteAsync closes its channel, so that
// any number of callers can wait. All others are pooled, and send one token to their single waiter.
type Completion struct {
	done     chan struct{}
	pooled   bool
	unwaited bool        // no caller blocks on it; guarded by the writer's lock
	finished atomic.Bool // finish was called
	err      error       // set before done is ready

	// For a write from WriteAsync: the tally that counts it when it ends, its start time and its size.
	tally *stats.Tally
	began time.Time
	bytes int
}

// Finished returns a Completion that has already ended with err, which may be nil.
func Finished(err error) *Completion {
	c := &Completion{done: make(chan struct{})}
	c.finish(err)
	return c
}

// Done returns a channel that is closed when a write from WriteAsync has ended.
func (c *Completion) Done() <-chan struct{} { return c.done }

// Err returns the error of a write from WriteAsync, or nil while it is in flight.
func (c *Completion) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}

// Wait waits for a write from WriteAsync, or until ctx ends.
func (c *Completion) Wait(ctx context.Context) error {
	if err := task.Real.Wait(ctx, c.done); err != nil {
		return errWait(err)
	}
	return c.err
}

func errWait(err error) error { return errs.As(err, errs.KindOf(err), "wait for a write") }

// finish sets the outcome, unless it is already set. It does not touch c once the waiter can
// continue.
func (c *Completion) finish(err error) {
	if c.finished.Swap(true) {
		return
	}
	c.err = err
	c.tally.End(stats.Write, c.bytes, c.began, err)
	if c.pooled {
		c.done <- struct{}{}
	} else {
		close(c.done)
	}
}

// completion returns a pooled Completion, so that a write or a flush allocates nothing.
func (s *Shared) completion() *Completion {
	if c, _ := s.completions.Get().(*Completion); c != nil {
		return c
	}
	return &Completion{done: make(chan struct{}, 1), pooled: true}
}

// await waits for a pooled Completion and returns it to the pool. If ctx ends first, the
// Completion stays in use and finished is false.
func (s *Shared) await(ctx context.Context, rt task.Runtime, c *Completion) (finished bool, err error) {
	if rt == task.Real && ctx.Done() == nil {
		<-c.done // cheaper than a select
	} else if err := rt.Wait(ctx, c.done); err != nil {
		return false, errWait(err)
	}
	err = c.err
	c.err, c.unwaited = nil, false
	c.finished.Store(false)
	s.completions.Put(c)
	return true, err
}
