package bufpool

import (
	"sync"
	"time"
	"weak"
)

// linger is how often a list looks for what was not wanted in all that time. Bursts
// come seconds apart, and memory that the kernel has taken back costs ten times what a
// read into it does.
const linger = 10 * time.Second

// List holds values that can be used again. What lies idle is let go after 10 to
// 20 seconds, and then the list costs nothing. The zero value is ready; safe for
// concurrent use.
type List[T any] struct {
	mu    sync.Mutex // guards all below
	free  []T        // the last one in is the first one out: it is still in the cache
	idle  int        // so many of free, the first ones, were not wanted since the last look
	timer *time.Timer
	timed bool // the timer runs: as long as free holds anything
}

// Get takes a value out; false when there is none.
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

// Put hands a value over that nobody uses any more.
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
				l.look()
			}
		})
	} else {
		l.timer.Reset(linger)
	}
}

// look lets go of what lay idle since the last time.
func (l *List[T]) look() {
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
