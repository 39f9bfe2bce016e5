package tasks

import (
	"context"

	"strake/internal/errs"
	"strake/internal/task"
)

// atOnce bounds the calls that ForEach has in flight.
const atOnce = 16

// Group holds the tasks of one node. It is safe for concurrent use.
type Group struct {
	task.Scope
	ctx  context.Context
	stop context.CancelFunc
}

// New returns a Group that the caller must close.
func New(rt task.Runtime) *Group {
	g := &Group{Scope: task.Scope{RT: rt}}
	g.ctx, g.stop = context.WithCancel(context.Background())
	return g
}

// Context returns the context of the tasks, which ends with Close.
func (g *Group) Context() context.Context { return g.ctx }

// Close cancels the tasks, and waits for them.
func (g *Group) Close() {
	g.stop()
	g.Scope.Close()
}

// Detached runs work with a semaphore held, and waits for it until ctx ends.
func (g *Group) Detached(ctx context.Context, held *task.Semaphore, work func() error) error {
	done := make(chan struct{})
	var result error // may be read once done is closed
	started := g.Go(func() {
		defer close(done)
		result = held.Acquire(g.ctx)
		if result == nil {
			defer held.Release()
			result = work()
		}
	})
	if !started {
		return errs.New(errs.Closed, "", "the file system is closed")
	}
	if err := g.RT.Wait(ctx, done); err != nil {
		return err
	}
	return result
}

// ForEach calls f for 0 to n-1, some at a time, and returns the first error.
func ForEach(ctx context.Context, rt task.Runtime, n int, f func(ctx context.Context, i int) error) error {
	if n == 1 {
		return f(ctx, 0)
	}
	group, ctx := task.WithGroup(ctx, rt)
	for first := range min(n, atOnce) {
		group.Go(func() error {
			for i := first; i < n; i += atOnce {
				if err := f(ctx, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}
