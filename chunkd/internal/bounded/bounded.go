package bounded

import (
	"sync"
	"time"
)

// Call is a recurring call to a disk. The zero value is ready. It is not safe for concurrent use.
type Call struct {
	done chan struct{} // closed when the last call has returned; nil before the first
}

// Run calls work in a goroutine of group and waits for it at most timeout. It does nothing
// while the previous call has not returned.
func (c *Call) Run(group *sync.WaitGroup, timeout time.Duration, work func()) {
	if c.done != nil {
		select {
		case <-c.done:
		default:
			return
		}
	}
	done := make(chan struct{})
	c.done = done
	group.Go(func() {
		defer close(done)
		work()
	})
	select {
	case <-done:
	case <-time.After(timeout):
	}
}
