package kio

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
)

// Depth is how many operations a Queue has in the kernel at once. Others wait in the Queue.
const Depth = 256

// Op is one direct read or write. The caller leaves it alone, and keeps the descriptor open,
// from Submit until Done.
type Op struct {
	Fd    int
	Write bool
	Buf   []byte
	Off   int64
	// Done gets the kernel's result, which may be a short count. It runs on the Queue's
	// goroutine and must not block. It may return work that does, which is started once the
	// whole batch of completions is done.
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

// Queue submits operations in batches and completes them. One goroutine does both, and runs only
// while there is work. Safe for concurrent use.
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
	sleeping bool // the goroutine is in backend.wait

	// These belong to the goroutine.
	ops   [Depth]*Op
	free  []slot
	batch []slot
	done  []completion
	then  []func() // what the Done calls have returned
}

func newQueue(b backend, pinned bool) *Queue {
	q := &Queue{backend: b, pinned: pinned}
	q.loop = q.run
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

// run serves the Queue until it is idle. The goroutine then goes on with the work that the last
// completion returned, which at low load saves waking another thread for every operation.
func (q *Queue) run() {
	if then := q.serve(); then != nil {
		then()
	}
}

func (q *Queue) serve() (last func()) {
	if q.pinned {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	for q.takeBatch() {
		if last != nil {
			go last()
		}
		q.submitBatch()
		reaped := q.reap()
		if last = q.startAllButLast(); last == nil && !reaped && q.maySleep() {
			q.backend.wait()
		}
	}
	return last
}

// startAllButLast starts the work that the completions returned, but for one piece.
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

// takeBatch gives free slots to pending operations. It returns false when the Queue is idle.
func (q *Queue) takeBatch() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.pending), len(q.free))
	q.batch = append(q.batch[:0], q.free[len(q.free)-n:]...)
	q.free = q.free[:len(q.free)-n]
	for i, s := range q.batch {
		q.ops[s] = q.pending[i]
	}
	left := copy(q.pending, q.pending[n:])
	clear(q.pending[left:])
	q.pending = q.pending[:left]
	q.running, q.sleeping = len(q.free) < Depth, false
	return q.running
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
	op := q.ops[c.slot]
	q.ops[c.slot], q.free = nil, append(q.free, c.slot)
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
	q.sleeping = len(q.free) < Depth && (len(q.pending) == 0 || len(q.free) == 0)
	return q.sleeping
}
