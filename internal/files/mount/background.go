package mount

import (
	"sync"

	"strake/internal/task"
)

// background counts the work that goes on after its request, so that the mount knows when it is
// idle. It is safe for concurrent use.
type background struct {
	rt task.Runtime

	mu      sync.Mutex
	running int  // guarded by mu
	stopped bool // guarded by mu
}

// run starts work. The caller is a request, or other work that is counted.
func (b *background) run(work func()) {
	b.mu.Lock()
	b.running++
	b.mu.Unlock()
	b.rt.Go(func() {
		defer b.done()
		work()
	})
}

func (b *background) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running--
}

// unlessStopped runs a timer's work, and waits for it.
func (b *background) unlessStopped(work func()) {
	b.mu.Lock()
	stopped := b.stopped
	b.running++
	b.mu.Unlock()
	defer b.done()
	if !stopped {
		work()
	}
}

// stopIfIdle keeps timers from starting work, unless some is running.
func (b *background) stopIfIdle() (stopped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = b.running == 0
	return b.stopped
}

func (b *background) restart() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = false
}
