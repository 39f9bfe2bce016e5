package background

import (
	"sync"

	"strake/internal/task"
)

// Work counts the work that outlives its request, so that the mount knows when it is idle. It is safe for concurrent
// use.
type Work struct {
	rt task.Runtime

	mu      sync.Mutex
	running int  // guarded by mu
	stopped bool // guarded by mu
}

// New returns a Work that is idle.
func New(rt task.Runtime) *Work { return &Work{rt: rt} }

// Run starts work. The caller is a request, or other work that is counted.
func (b *Work) Run(work func()) {
	b.mu.Lock()
	b.running++
	b.mu.Unlock()
	b.rt.Go(func() {
		defer b.done()
		work()
	})
}

func (b *Work) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running--
}

// UnlessStopped runs a timer's work and waits for it, unless StopIfIdle has stopped the timers.
func (b *Work) UnlessStopped(work func()) {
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
func (b *Work) StopIfIdle() (stopped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = b.running == 0
	return b.stopped
}

// Restart undoes StopIfIdle.
func (b *Work) Restart() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = false
}
