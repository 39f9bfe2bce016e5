package task

import (
	"sync"
	"sync/atomic"
	"time"
)

// This file limits the wait for calls to a disk that may hang, so that a loop over all
// devices can time out and continue. A hung disk holds at most one goroutine per BoundedCall.

// BoundedCall is a recurring call to a disk. The zero value is ready. It is safe for concurrent use.
type BoundedCall struct {
	running atomic.Bool
}

// Run calls work in a goroutine of group and waits for it at most timeout. It does nothing
// while the previous call has not returned.
func (c *BoundedCall) Run(group *sync.WaitGroup, timeout time.Duration, work func()) {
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
