package errand

import (
	"sync"
	"time"
)

// Errand is work that is wanted of a disk again and again. The zero value is ready; one
// goroutine at a time may use it.
type Errand struct {
	over chan struct{} // closed when the last work has ended; nil: there was none
}

// Run does work in a goroutine of a group, and waits so long for it at most. While
// earlier work has not ended it does nothing.
func (e *Errand) Run(group *sync.WaitGroup, wait time.Duration, work func()) {
	if e.over != nil {
		select {
		case <-e.over:
		default:
			return
		}
	}
	over := make(chan struct{})
	e.over = over
	group.Go(func() {
		defer close(over)
		work()
	})
	select {
	case <-over:
	case <-time.After(wait):
	}
}
