package sched

import (
	"context"
	"sync"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// DefaultWidth is the default number of pieces of work in flight at a device.
	DefaultWidth = 64
	// DefaultDepth is the default limit on queued pieces.
	DefaultDepth = 4096
)

// FIFO is the Scheduler that serves in order of arrival.
type FIFO struct {
	width, depth int

	mu          sync.Mutex // guards all below; held for a few instructions only
	running     int
	waiting     int
	first, last *waiter
	free        *waiter   // free list
	ready       readyList // tickets to notify in unlock
}

// waiter is one piece of work in the queue. Its fields are guarded by FIFO.mu.
type waiter struct {
	ready      chan struct{} // capacity 1; signals that the slot was granted
	ticket     *Ticket       // if set, it is notified instead of ready
	prev, next *waiter
	queued     bool
}

var _ Scheduler = (*FIFO)(nil)

// NewFIFO returns a FIFO. An argument of zero selects its default.
func NewFIFO(width, depth int) *FIFO {
	if width <= 0 {
		width = DefaultWidth
	}
	if depth <= 0 {
		depth = DefaultDepth
	}
	return &FIFO{width: width, depth: depth}
}

// Do implements Scheduler.
func (f *FIFO) Do(ctx context.Context, tag Tag, fn func()) error {
	if err := f.enter(ctx); err != nil {
		return err
	}
	defer f.leave()
	if err := overdue(tag); err != nil {
		return err
	}
	fn()
	return nil
}

// overdue returns an error if the tag's deadline has passed.
func overdue(tag Tag) error {
	if !tag.Deadline.IsZero() && time.Now().After(tag.Deadline) {
		return errs.New(errs.Deadline, "", "the deadline passed before the device's turn came")
	}
	return nil
}

// Submit implements Scheduler.
func (f *FIFO) Submit(tickets ...*Ticket) {
	f.mu.Lock()
	defer f.unlock()
	for _, t := range tickets {
		if f.waiting >= f.depth {
			f.ready.add(t, f.full())
			continue
		}
		t.waiter.ticket = t
		f.push(&t.waiter)
		f.dispatch()
	}
}

// Finish implements Scheduler.
func (f *FIFO) Finish(tickets ...*Ticket) {
	f.mu.Lock()
	defer f.unlock()
	f.running -= len(tickets)
	f.dispatch()
	for _, t := range tickets {
		t.State = State{Load: f.running + f.waiting}
	}
}

// Cancel implements Scheduler.
func (f *FIFO) Cancel(t *Ticket) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	queued := t.waiter.queued
	if queued {
		f.remove(&t.waiter)
	}
	return queued
}

// unlock releases mu and then notifies the tickets that were decided under it.
func (f *FIFO) unlock() {
	ready := f.ready.take()
	f.mu.Unlock()
	ready.notify()
}

func (f *FIFO) full() error {
	return errs.New(errs.Overloaded, "", "%d requests wait for the device", f.depth).WithHint("back off and try again")
}

// TryAdmit implements Scheduler. FIFO always admits at once, so only the caller's memory budget applies
// back-pressure.
func (f *FIFO) TryAdmit(Tag) bool { return true }

// Admit implements Scheduler.
func (f *FIFO) Admit(context.Context, Tag) error { return nil }

// Release implements Scheduler.
func (f *FIFO) Release(Tag) {}

// Free implements Scheduler.
func (f *FIFO) Free(tag Tag) bool { return f.State(tag).Load < f.width }

// Quantum implements Scheduler.
func (f *FIFO) Quantum(bool) int { return Quantum }

// Stats implements Scheduler. FIFO reports only its current state, and keeps no counters.
func (f *FIFO) Stats() mclock.Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return mclock.Stats{Width: f.width, Running: f.running, Waiting: f.waiting, Quantum: [2]int{Quantum, Quantum}}
}

// BundleReads implements Scheduler.
func (f *FIFO) BundleReads() int { return mclock.MaxBundle }

// QuantumOf implements Scheduler.
func (f *FIFO) QuantumOf(layout.Class) int { return f.Quantum(false) }

// State implements Scheduler. FIFO has neither targets nor limits.
func (f *FIFO) State(Tag) State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return State{Load: f.running + f.waiting}
}

// enter acquires a slot, and waits for one if none is free.
func (f *FIFO) enter(ctx context.Context) error {
	f.mu.Lock()
	if f.running < f.width {
		f.running++
		f.mu.Unlock()
		return nil
	}
	if f.waiting >= f.depth {
		f.mu.Unlock()
		return f.full()
	}
	w := f.take()
	f.push(w)
	f.mu.Unlock()
	select {
	case <-w.ready:
		f.recycle(w)
		return nil
	case <-ctx.Done():
		return f.abortWait(w, ctx.Err())
	}
}

// leave frees a slot or hands it to the first waiter.
func (f *FIFO) leave() {
	f.mu.Lock()
	defer f.unlock()
	f.running--
	f.dispatch()
}

// dispatch hands the free slots to the first waiters. The caller holds mu and releases it with
// unlock.
func (f *FIFO) dispatch() {
	for f.first != nil && f.running < f.width {
		w := f.first
		f.remove(w)
		if w.ticket == nil {
			f.running++
			w.ready <- struct{}{}
			continue
		}
		err := overdue(w.ticket.Tag)
		if err == nil {
			f.running++
		}
		f.ready.add(w.ticket, err)
	}
}

// abortWait aborts a wait. If a slot was granted meanwhile, it passes to the next waiter.
func (f *FIFO) abortWait(w *waiter, cause error) error {
	f.mu.Lock()
	queued := w.queued
	if queued {
		f.remove(w)
	}
	f.mu.Unlock()
	if !queued {
		<-w.ready
		f.leave()
	}
	f.recycle(w)
	return errs.As(cause, errs.KindOf(cause), "wait for the device")
}

// take returns an unused waiter. mu is held.
func (f *FIFO) take() *waiter {
	w := f.free
	if w == nil {
		return &waiter{ready: make(chan struct{}, 1)}
	}
	f.free = w.next
	return w
}

// push appends a waiter to the queue. mu is held.
func (f *FIFO) push(w *waiter) {
	w.prev, w.next, w.queued = f.last, nil, true
	if f.last == nil {
		f.first = w
	} else {
		f.last.next = w
	}
	f.last = w
	f.waiting++
}

// remove takes a waiter out of the queue. mu is held.
func (f *FIFO) remove(w *waiter) {
	if w.prev == nil {
		f.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		f.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.queued = false
	f.waiting--
}

// recycle puts a waiter on the free list. Its channel must be empty.
func (f *FIFO) recycle(w *waiter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.prev, w.next, f.free = nil, f.free, w
}
