package mount

import (
	"sync"

	"strake/internal/task"
)

// backgroundWork counts the work that outlives its request, so that the mount knows when it is idle. It is safe for concurrent
// use.
type backgroundWork struct {
	rt task.Runtime

	mu      sync.Mutex
	running int  // guarded by mu
	stopped bool // guarded by mu
}

// newBackgroundWork returns a backgroundWork that is idle.
func newBackgroundWork(rt task.Runtime) *backgroundWork { return &backgroundWork{rt: rt} }

// Run starts work. The caller is a request, or other work that is counted.
func (b *backgroundWork) Run(work func()) {
	b.mu.Lock()
	b.running++
	b.mu.Unlock()
	b.rt.Go(func() {
		defer b.done()
		work()
	})
}

func (b *backgroundWork) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running--
}

// UnlessStopped runs a timer's work and waits for it, unless StopIfIdle has stopped the timers.
func (b *backgroundWork) UnlessStopped(work func()) {
	b.mu.Lock()
	stopped := b.stopped
	b.running++
	b.mu.Unlock()
	defer b.done()
	if !stopped {
		work()
	}
}

// StopIfIdle keeps timers from starting work, unless some work is still running.
func (b *backgroundWork) StopIfIdle() (stopped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = b.running == 0
	return b.stopped
}

// Restart undoes StopIfIdle.
func (b *backgroundWork) Restart() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = false
}
