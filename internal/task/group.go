package task

import (
	"context"
	"sync"
)

// Group is errgroup.Group on a Runtime. It is safe for concurrent use.
type Group struct {
	rt     Runtime
	cancel context.CancelFunc // nil means a failure cancels nothing

	mu      sync.Mutex
	running int
	idle    chan struct{} // closed when running drops to 0
	err     error         // the first failure
}

// NewGroup returns a Group whose tasks do not affect each other.
func NewGroup(rt Runtime) *Group { return &Group{rt: rt} }

// WithGroup returns a Group, and a context that ends when a task fails or Wait returns.
func WithGroup(ctx context.Context, rt Runtime) (*Group, context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	return &Group{rt: rt, cancel: cancel}, ctx
}

// Go starts f as a task of the group.
func (g *Group) Go(f func() error) {
	g.mu.Lock()
	g.running++
	if g.running == 1 {
		g.idle = make(chan struct{})
	}
	g.mu.Unlock()
	g.rt.Go(func() { g.finish(f()) })
}

func (g *Group) finish(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil && g.err == nil {
		g.err = err
		if g.cancel != nil {
			g.cancel()
		}
	}
	g.running--
	if g.running == 0 {
		close(g.idle)
	}
}

// Wait waits for all tasks and returns the first error.
func (g *Group) Wait() error {
	g.mu.Lock()
	idle := g.idle
	g.mu.Unlock()
	if idle != nil {
		_ = g.rt.Wait(context.Background(), idle) // the context never ends
	}
	if g.cancel != nil {
		g.cancel()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// Semaphore admits a limited number of tasks at a time. With one slot it is a mutex that a
// task may hold while it blocks.
type Semaphore struct {
	rt    Runtime
	slots chan struct{} // holds the free slots
}

// NewSemaphore returns a Semaphore with n free slots.
func NewSemaphore(rt Runtime, n int) *Semaphore {
	s := &Semaphore{rt, make(chan struct{}, n)}
	for range n {
		s.Release()
	}
	return s
}

// Acquire takes a slot, or returns ctx.Err() if ctx ends first.
func (s *Semaphore) Acquire(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return s.rt.Wait(ctx, s.slots)
}

// Release frees a slot.
func (s *Semaphore) Release() { s.slots <- struct{}{} }

// Results collects the results of tasks in the order in which they finish. A task never
// blocks on it, so the receiver need not wait for all of them.
type Results[T any] struct {
	rt     Runtime
	values chan T
	ready  chan struct{} // one token for each value
}

// NewResults returns a Results for at most n tasks.
func NewResults[T any](rt Runtime, n int) *Results[T] {
	return &Results[T]{rt, make(chan T, n), make(chan struct{}, n)}
}

// Go starts f as a task.
func (r *Results[T]) Go(f func() T) {
	r.rt.Go(func() {
		r.values <- f()
		r.ready <- struct{}{}
	})
}

// Next returns the next result, or ctx.Err() if ctx ends first.
func (r *Results[T]) Next(ctx context.Context) (value T, err error) {
	if err = r.rt.Wait(ctx, r.ready); err == nil {
		value = <-r.values
	}
	return value, err
}
