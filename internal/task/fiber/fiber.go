package fiber

import (
	"context"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"time"
)

// Loop is the event loop as one simulated process sees it.
type Loop interface {
	// Now returns the process's monotonic clock.
	Now() time.Duration
	// After calls f from the loop once d has passed.
	After(d time.Duration, f func())
	// Draw returns a random number that the seed determines.
	Draw() uint64
}

// Runtime runs the fibers of one simulated process. It implements task.Runtime.
type Runtime struct {
	loop    Loop
	pool    *Pool
	fibers  []*fiber // oldest first
	current *fiber   // nil between fibers
	busy    bool     // inside Do
	killed  bool
}

type fiber struct {
	work  func()
	on    *coroutine  // nil until it starts
	ready func() bool // whether it can continue; nil until it first blocks
	done  bool
}

// New returns a Runtime that takes its coroutines from pool.
func New(loop Loop, pool *Pool) *Runtime { return &Runtime{loop: loop, pool: pool} }

// Do runs event, which must not block, and then every fiber that can continue. After Kill
// it does nothing.
func (r *Runtime) Do(event func()) {
	switch {
	case r.killed:
	case r.busy:
		event()
	default:
		r.busy = true
		event()
		for r.step() {
		}
		r.busy = false
	}
}

// step resumes each fiber that can continue, and reports whether there was one.
func (r *Runtime) step() (progress bool) {
	for i := 0; i < len(r.fibers); i++ { // the list grows meanwhile
		f := r.fibers[i]
		switch {
		case f.on == nil && r.killed:
			f.work = func() {}
			fallthrough
		case f.on == nil:
			f.on = r.pool.take(f)
		case !r.killed && !f.ready():
			continue
		}
		r.current, progress = f, true
		f.on.resume()
		r.current = nil
	}
	if progress {
		r.fibers = slices.DeleteFunc(r.fibers, func(f *fiber) bool { return f.done })
	}
	return progress
}

// killed is the panic that unwinds a fiber of a killed process.
type killed struct{}

// Kill ends the process. Each fiber unwinds from the place where it blocks: its deferred
// functions run, up to their first blocking call. A fiber that calls Kill itself continues
// until it next blocks.
func (r *Runtime) Kill() { r.Do(func() { r.killed = true }) }

// Alive reports whether Kill has not been called.
func (r *Runtime) Alive() bool { return !r.killed }

// block suspends the current fiber until ready returns true.
func (r *Runtime) block(ready func() bool) {
	f := r.current
	if f == nil {
		panic("fiber: a blocking call outside a fiber of this Runtime")
	}
	if !r.killed && !ready() {
		f.ready = ready
		f.on.suspend(struct{}{})
	}
	if r.killed {
		panic(killed{})
	}
}

// Go implements task.Runtime. Inside an event or a fiber, f starts when the event or fiber has ended or
// blocked; otherwise it starts at once.
func (r *Runtime) Go(f func()) {
	r.Do(func() { r.fibers = append(r.fibers, &fiber{work: f}) })
}

// After runs event through Do once d has passed.
func (r *Runtime) After(d time.Duration, event func()) {
	if !r.killed {
		r.loop.After(d, func() { r.Do(event) })
	}
}

// Await turns a call with a callback into a blocking one. It calls start, and blocks until
// done has been called or ctx ends. The callback may still come after that.
func (r *Runtime) Await(ctx context.Context, start func(done func())) error {
	finished := false
	if !r.killed && ctx.Err() == nil {
		start(func() { r.Do(func() { finished = true }) })
	}
	r.block(func() bool { return finished || ctx.Err() != nil })
	if finished {
		return nil
	}
	return ctx.Err()
}

// Wait implements task.Runtime.
func (r *Runtime) Wait(ctx context.Context, ch <-chan struct{}) (err error) {
	r.block(func() bool {
		select {
		case <-ch:
			return true
		default:
			err = ctx.Err()
			return err != nil
		}
	})
	return err
}

// Sleep implements task.Runtime.
func (r *Runtime) Sleep(ctx context.Context, d time.Duration) error {
	return r.Await(ctx, func(done func()) { r.loop.After(d, done) })
}

// origin is the time at which a Loop's clock shows zero.
var origin = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// Now implements task.Runtime.
func (r *Runtime) Now() time.Time { return origin.Add(r.loop.Now()) }

// LeaseNow implements task.Runtime. A Loop whose clock can stop or jump must have the method Elapsed, for the true time.
func (r *Runtime) LeaseNow() time.Time {
	if loop, ok := r.loop.(interface{ Elapsed() time.Duration }); ok {
		return origin.Add(loop.Elapsed())
	}
	return r.Now()
}

// Uint64 implements task.Runtime.
func (r *Runtime) Uint64() uint64 { return r.loop.Draw() }

// WithTimeout implements task.Runtime. When the timeout passes, a context that was derived
// from the result by context.WithCancel reports Canceled, not DeadlineExceeded.
func (r *Runtime) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	deadline := r.Now().Add(d)
	inner, cancel := context.WithCancelCause(ctx)
	if earlier, ok := ctx.Deadline(); ok && !earlier.After(deadline) {
		deadline = earlier
	} else if d <= 0 {
		cancel(context.DeadlineExceeded)
	} else if !r.killed {
		r.loop.After(d, func() {
			if inner.Err() == nil {
				r.Do(func() { cancel(context.DeadlineExceeded) })
			}
		})
	}
	return &timeout{inner, deadline}, func() { cancel(nil) }
}

// timeout is a context with a deadline on the simulated clock.
type timeout struct {
	context.Context
	deadline time.Time
}

func (t *timeout) Deadline() (time.Time, bool) { return t.deadline, true }

func (t *timeout) Err() error {
	err := t.Context.Err()
	if err != nil && context.Cause(t.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// coroutine runs fibers, one after another, because growing a new stack is expensive.
type coroutine struct {
	resume  func() (struct{}, bool)
	suspend func(struct{}) bool
	stop    func()
	fiber   *fiber
}

// Pool keeps coroutines for reuse. The Runtimes of one thread may share it. The zero value
// is an empty Pool.
type Pool struct{ idle []*coroutine }

// take returns a coroutine that runs f when it is resumed.
func (p *Pool) take(f *fiber) *coroutine {
	if n := len(p.idle) - 1; n >= 0 {
		c := p.idle[n]
		p.idle, c.fiber = p.idle[:n], f
		return c
	}
	c := &coroutine{fiber: f}
	c.resume, c.stop = iter.Pull(func(suspend func(struct{}) bool) {
		c.suspend = suspend
		for more := true; more; more = suspend(struct{}{}) {
			c.run()
			p.idle = append(p.idle, c)
		}
	})
	return c
}

// run runs the coroutine's fiber to its end, and keeps no reference to it.
func (c *coroutine) run() {
	defer func() {
		c.fiber.done, c.fiber = true, nil
		if p := recover(); p != nil && p != (killed{}) {
			panic(fmt.Sprintf("%v\n\n%s", p, debug.Stack())) // iter.Pull would drop the stack
		}
	}()
	c.fiber.work()
}

// Close ends the idle coroutines.
func (p *Pool) Close() {
	for _, c := range p.idle {
		c.stop()
	}
	p.idle = nil
}
