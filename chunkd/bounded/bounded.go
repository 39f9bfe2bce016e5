package bounded

import (
	"sync"
	"sync/atomic"
	"time"
)

// Call is a recurring call to a disk. The zero value is ready. It is safe for concurrent use.
type Call struct {
	running atomic.Bool
}

// Run calls work in a goroutine of group and waits for it at most timeout. It does nothing
// while the previous call has not returned.
func (c *Call) Run(group *sync.WaitGroup, timeout time.Duration, work func()) {
	if !c.running.CompareAndSwap(false, true) {
		return
	}
	done := make(chan struct{})
	group.Go(func() {
		defer close(done)
		defer c.running.Store(false)
		work()
	})
	select {
	case <-done:
	case <-time.After(timeout):
	}
}
