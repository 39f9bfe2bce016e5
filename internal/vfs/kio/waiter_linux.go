package kio

import (
	"sync"
	"syscall"
)

// waiterDepth is how many transfers a Waiter has in the kernel at once.
const waiterDepth = 64

// Waiter does direct I/O through Linux AIO for callers that block. A thread that waits in a system call holds a
// processor of the Go scheduler and keeps the runtime's monitor thread busy, which costs more CPU time than the
// transfer. The zero value is ready to use. A Waiter is safe for concurrent use.
//
// Each caller submits its own transfer, so a submission that waits for the file system's journal
// does not block the others. One of the waiting callers is the reaper: it dispatches completions until its
// own arrives, and then passes the role on. A lone transfer thus involves no other goroutine.
type Waiter struct {
	once    sync.Once   // sets the fields up to the blank line
	context *aioContext // nil means the kernel refused one
	collect func(fd uintptr) bool

	events [waiterDepth]ioEvent // only the reaper uses events and found
	found  []ioEvent

	mu      sync.Mutex // guards all below
	slots   [waiterDepth]waiterSlot
	free    []int
	reaping bool
}

// waiterSlot is one transfer.
type waiterSlot struct {
	index  int
	block  iocb
	buf    []byte // keeps the memory alive and off the stack
	taken  bool
	done   bool
	result int64
	wake   chan struct{} // capacity 1; wakes the caller to recheck its state
}

func (w *Waiter) start() {
	var err error
	if w.context, err = newAIOContext(waiterDepth); err != nil {
		return // no slot is free, so callers do their own transfers
	}
	w.collect = func(uintptr) bool { // the event needs no reset: the poller is edge-triggered
		w.found = w.context.collect(w.events[:])
		return len(w.found) > 0
	}
	for i := range w.slots {
		w.slots[i].index, w.slots[i].wake = i, make(chan struct{}, 1)
		w.free = append(w.free, i)
	}
}

// Do runs op with the given RWF flags and waits for it; it ignores op.Done. If ok is false the
// kernel did not take it, and the caller has to do the transfer itself. A write must not lengthen
// the file, or the kernel makes the thread wait after all.
func (w *Waiter) Do(op Op, flags int) (n int, ok bool, err error) {
	w.once.Do(w.start)
	s := w.take()
	if s == nil {
		return 0, false, nil
	}
	defer w.put(s)
	s.buf, s.block = op.Buf, w.context.describe(&op, uint64(s.index))
	s.block.flags = uint32(flags)
	if n, _ := w.context.submit(&s.block); n == 0 {
		return 0, false, nil
	}
	w.wait(s)
	if s.result < 0 {
		return 0, true, syscall.Errno(-s.result)
	}
	return int(s.result), true, nil
}

// take returns a free slot, or nil.
func (w *Waiter) take() *waiterSlot {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.free) == 0 {
		return nil
	}
	s := &w.slots[w.free[len(w.free)-1]]
	w.free = w.free[:len(w.free)-1]
	s.taken, s.done = true, false
	return s
}

// put frees a slot. If there is no reaper it wakes another caller to become one, even if the
// kernel refused this slot's transfer.
func (w *Waiter) put(s *waiterSlot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.taken, s.buf = false, nil
	w.free = append(w.free, s.index)
	if w.reaping || len(w.free) == waiterDepth {
		return
	}
	for i := range w.slots {
		if other := &w.slots[i]; other.taken && !other.done {
			other.notify()
			return
		}
	}
}

// wait returns once s is done.
func (w *Waiter) wait(s *waiterSlot) {
	for {
		w.mu.Lock()
		done, reap := s.done, !s.done && !w.reaping
		w.reaping = w.reaping || reap
		w.mu.Unlock()
		switch {
		case done:
			return
		case reap:
			w.reap(s)
		default:
			<-s.wake
		}
	}
}

// reap hands out completions until s is done.
func (w *Waiter) reap(s *waiterSlot) {
	for done := false; !done; done = w.dispatch(s) {
		w.context.await(w.collect)
	}
}

// dispatch wakes the callers whose transfers are done, and reports whether s is among them.
func (w *Waiter) dispatch(s *waiterSlot) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.found {
		other := &w.slots[e.data]
		other.done, other.result = true, e.result
		if other != s {
			other.notify()
		}
	}
	w.reaping = !s.done
	return s.done
}

func (s *waiterSlot) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
