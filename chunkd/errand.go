package chunkd

import (
	"sync"
	"time"
)

// errandWait is how long a heartbeat waits for a disk.
const errandWait = 100 * time.Millisecond

// errand is what heartbeats want of a disk. The disk may hang, and the server's other
// devices would be taken for dead with it. One goroutine at a time may use an errand.
type errand struct {
	over chan struct{} // closed when the last work has ended; nil: there was none
}

// run does work in a goroutine of a group, and waits errandWait for it at most. While
// earlier work has not ended it does nothing.
func (e *errand) run(group *sync.WaitGroup, work func()) {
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
	case <-time.After(errandWait):
	}
}
