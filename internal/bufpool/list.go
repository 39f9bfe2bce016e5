package bufpool

import (
	"sync"
	"time"
	"weak"
)

// linger is how often a list drops the values that were unused for the whole interval. Bursts arrive seconds apart, and
// reusing memory that the kernel has reclaimed costs ten times as much as reading into it.
const linger = 10 * time.Second

// List holds values for reuse. It drops values that are idle for 10 to 20 seconds, so an unused list costs nothing. The
// zero value is ready to use, and safe for concurrent use.
type List[T any] struct {
	mu    sync.Mutex // guards all below
	free  []T        // a stack, because the most recent value is still in the CPU cache
	idle  int        // how many values at the bottom of free were unused since the last call of dropIdle
	timer *time.Timer
	timed bool // the timer is running; true whenever free is not empty
}

// Get removes a value from the list and returns it. It returns false if the list is empty.
func (l *List[T]) Get() (v T, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.free) - 1
	if n < 0 {
		return v, false
	}
	v, l.free[n] = l.free[n], v
	l.free, l.idle = l.free[:n], min(l.idle, n)
	return v, true
}

// Put adds a value that is no longer in use.
func (l *List[T]) Put(v T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = append(l.free, v)
	if l.timed {
		return
	}
	l.timed = true
	if l.timer == nil {
		// A strong pointer would keep the List's owner alive for up to 20 s after its last use.
		list := weak.Make(l)
		l.timer = time.AfterFunc(linger, func() {
			if l := list.Value(); l != nil {
				l.dropIdle()
			}
		})
	} else {
		l.timer.Reset(linger)
	}
}

// dropIdle drops the values that have been idle since its last call.
func (l *List[T]) dropIdle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := copy(l.free, l.free[l.idle:])
	clear(l.free[n:])
	l.free, l.idle = l.free[:n], n
	l.timed = n > 0
	if l.timed {
		l.timer.Reset(linger)
	} else {
		l.free = nil
	}
}
