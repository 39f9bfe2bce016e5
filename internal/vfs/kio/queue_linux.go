package kio

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
)

// Depth is how many operations a Queue has in the kernel at once. Others wait in the Queue.
const Depth = 256

// Op is one direct read or write. From Submit until Done, the caller must not touch it and must keep the
// descriptor open.
type Op struct {
	Fd    int
	Write bool
	Buf   []byte
	Off   int64
	// Done gets the kernel's result, which may be a short count, or EAGAIN for a read that would
	// wait for a lock. It runs on the Queue's goroutine and must not block. It may return more work,
	// which runs once the whole batch of completions is done, and must not block either.
	Done func(n int, errno syscall.Errno) (then func())
}

// slot identifies an operation while it is in the kernel.
type slot uint16

// completion is the result of a slot's operation: a byte count or a negated errno.
type completion struct {
	slot   slot
	result int
}

// backend is a kernel interface. Only the Queue's goroutine calls it, except for interrupt.
type backend interface {
	// submit starts the operations in the given slots, in order, and returns how many the kernel
	// took. If it took none, errno is the reason.
	submit(ops *[Depth]*Op, slots []slot) (n int, errno syscall.Errno)
	// reap appends the completions that are ready. It does not wait.
	reap(list []completion) []completion
	// wait returns once there may be completions, or after an interrupt.
	wait()
	interrupt()
}

// Queue submits operations in batches and completes them. One goroutine does both, except for what
// SubmitInline submits, and runs only while there is work. Safe for concurrent use.
type Queue struct {
	backend backend
	// pinned keeps the goroutine on its thread. io_uring delivers a completion through the thread
	// that submitted it, so that thread must not go on to block in, say, another drive's fsync.
	pinned bool
	loop   func() // run, bound once so that starting it allocates nothing
	load   atomic.Int32

	mu       sync.Mutex // guards the fields up to the blank line
	pending  []*Op
	running  bool
	sleeping bool       // the goroutine is in backend.wait
	ops      [Depth]*Op // the holder of a slot may read its entry without mu
	free     []slot
	inline   inline

	// These belong to the goroutine.
	batch []slot
	done  []completion
	then  []func() // follow-up work that the Done calls have returned
}

func newQueue(b backend, pinned bool) *Queue {
	q := &Queue{backend: b, pinned: pinned}
	q.loop = q.run
	q.inline.backend, _ = b.(inlineBackend)
	for i := range slot(Depth) {
		q.free = append(q.free, i)
	}
	return q
}

// Load is the number of operations that were submitted and are not yet done.
func (q *Queue) Load() int { return int(q.load.Load()) }

// Submit starts operations. Those that arrive before the Queue's goroutine next runs go to the
// kernel in one system call.
func (q *Queue) Submit(ops ...*Op) {
	q.load.Add(int32(len(ops)))
	q.mu.Lock()
	q.pending = append(q.pending, ops...)
	start, wake := !q.running, q.sleeping
	q.running, q.sleeping = true, false
	q.mu.Unlock()
	switch {
	case start:
		go q.loop()
	case wake:
		q.backend.interrupt()
	}
}

// run serves the Queue until it is idle. If the last completion of a batch returns more work, run executes
// that work on its own goroutine, which saves waking another thread. Before that, it submits the operations
// that the completions have queued.
func (q *Queue) run() {
	if q.pinned {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	var last func()
	for more := true; more; {
		more = q.takeBatch()
		if more {
			q.submitBatch()
		}
		if last != nil {
			last()
		}
		if more {
			last = q.completeOrWait()
		}
	}
}

// completeOrWait completes what is ready, and returns one piece of the resulting work. If nothing is
// ready, it waits.
func (q *Queue) completeOrWait() (last func()) {
	reaped := q.reap()
	last = q.startAllButLast()
	if last == nil && !reaped && q.maySleep() {
		q.backend.wait()
	}
	return last
}

// startAllButLast starts the work that the completions returned, except for the last piece, which it returns.
func (q *Queue) startAllButLast() (last func()) {
	for _, then := range q.then {
		if last != nil {
			go last()
		}
		last = then
	}
	clear(q.then)
	q.then = q.then[:0]
	return last
}

// takeBatch gives free slots to pending operations. It returns false when the goroutine must end.
func (q *Queue) takeBatch() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.pending), len(q.free))
	q.batch = q.takeSlots(q.batch[:0], q.pending[:n])
	left := copy(q.pending, q.pending[n:])
	clear(q.pending[left:])
	q.pending = q.pending[:left]
	q.running, q.sleeping = q.needed(), false
	return q.running
}

// needed reports whether there are or may soon be completions. mu is held.
func (q *Queue) needed() bool { return len(q.free) < Depth || q.inline.watched }

// takeSlots puts ops into free slots, which it appends to list. mu is held.
func (q *Queue) takeSlots(list []slot, ops []*Op) []slot {
	rest := len(q.free) - len(ops)
	for i, s := range q.free[rest:] {
		q.ops[s], list = ops[i], append(list, s)
	}
	q.free = q.free[:rest]
	return list
}

// freeSlot empties a slot, and returns its operation. mu is held.
func (q *Queue) freeSlot(s slot) *Op {
	op := q.ops[s]
	q.ops[s], q.free = nil, append(q.free, s)
	return op
}

func (q *Queue) submitBatch() {
	for rest := q.batch; len(rest) > 0; {
		n, errno := q.backend.submit(&q.ops, rest)
		if n == 0 {
			q.complete(completion{rest[0], -int(errno)})
			n = 1
		}
		rest = rest[n:]
	}
}

// reap completes what is ready, and reports whether there was anything.
func (q *Queue) reap() bool {
	q.done = q.backend.reap(q.done[:0])
	for _, c := range q.done {
		q.complete(c)
	}
	return len(q.done) > 0
}

func (q *Queue) complete(c completion) {
	q.mu.Lock()
	op := q.freeSlot(c.slot)
	q.mu.Unlock()
	q.load.Add(-1)
	if then := op.Done(max(c.result, 0), syscall.Errno(max(-c.result, 0))); then != nil {
		q.then = append(q.then, then)
	}
}

// maySleep reports whether there is nothing to do but wait for the kernel. If so, the next Submit
// interrupts the wait.
func (q *Queue) maySleep() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sleeping = q.needed() && (len(q.pending) == 0 || len(q.free) == 0)
	return q.sleeping
}
