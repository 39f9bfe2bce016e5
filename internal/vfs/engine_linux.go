package vfs

import (
	"runtime"
	"sync"
	"syscall"

	"strake/internal/errs"
	"strake/internal/vfs/kio"
)

// EngineKind names the kernel interface of an Engine.
type EngineKind string

// The kinds of Engine. The empty kind is EngineAuto.
const (
	// EngineAuto is Linux AIO, or io_uring if the kernel refuses AIO, or else EngineThreads. Only
	// Linux AIO supports SubmitInline: io_uring completes a read through the thread that submitted it.
	EngineAuto  EngineKind = "auto"
	EngineUring EngineKind = "io_uring"
	EngineAIO   EngineKind = "aio"
	// EngineThreads is a blocking call for each read.
	EngineThreads EngineKind = "threads"
)

const (
	// maxQueues bounds an Engine's kernel queues. Each is served by one thread.
	maxQueues = 8
	// spillLoad is the number of reads in a queue from which the next queue is preferred.
	spillLoad = 32
)

// Read is one ReadDirect for an Engine. The caller sets the exported fields, and must not touch the Read or
// close its file until Done is called. A Read may be reused.
type Read struct {
	File File
	Buf  []byte
	Off  int64
	// Done gets what ReadDirect would return. It runs on another goroutine and must not block.
	// It may return more work, which runs once the reads that completed together with this one are
	// done, and must not block either.
	Done func(n int, err error) (then func())

	op       kio.Op
	blocking func() // block, bound once so that a read allocates nothing
}

// Engine does the direct reads of one device without a thread or goroutine for each. That holds for
// files of OS. A read of any other file, such as one in memory or behind faultfs, is a ReadDirect on
// its own goroutine. An Engine needs no Close, and is safe for concurrent use.
type Engine struct {
	kind   EngineKind
	queues []func() *kio.Queue // each is made on first use; nil if that fails
}

// NewEngine returns an Engine of a kind. It fails if the kernel refuses a kind other than EngineAuto.
func NewEngine(kind EngineKind) (*Engine, error) {
	switch kind {
	case "", EngineAuto:
		if kio.AIOAllowed() {
			return lazyEngine(EngineAIO, aioOrUring), nil
		}
		if e, err := NewEngine(EngineUring); err == nil {
			return e, nil
		}
		return NewEngine(EngineThreads)
	case EngineUring:
		return newEngine(kind, kio.NewUring)
	case EngineAIO:
		return newEngine(kind, kio.NewAIO)
	case EngineThreads:
		return &Engine{kind: kind}, nil
	}
	return nil, errs.New(errs.InvalidArgument, "choose the I/O engine", "%q is unknown", kind).WithHint("use auto, io_uring, aio or threads")
}

func newEngine(kind EngineKind, newQueue func() (*kio.Queue, error)) (*Engine, error) {
	first, err := newQueue()
	if err != nil {
		return nil, errs.New(errs.InvalidArgument, "start the "+string(kind)+" engine", "%v", err).
			WithHint("use the engine `auto`, which falls back to what the kernel and the container's seccomp profile allow")
	}
	e := lazyEngine(kind, newQueue)
	e.queues[0] = func() *kio.Queue { return first }
	return e, nil
}

// lazyEngine makes its queues on first use, because all programs of a host share fs.aio-max-nr.
func lazyEngine(kind EngineKind, newQueue func() (*kio.Queue, error)) *Engine {
	e := &Engine{kind: kind}
	for range min(max(runtime.GOMAXPROCS(0)/2, 1), maxQueues) {
		e.queues = append(e.queues, sync.OnceValue(func() *kio.Queue {
			q, _ := newQueue() // on failure, reads use the first queue, or else blocking calls
			return q
		}))
	}
	return e
}

// aioOrUring makes a queue even if fs.aio-max-nr is used up.
func aioOrUring() (*kio.Queue, error) {
	if q, err := kio.NewAIO(); err == nil {
		return q, nil
	}
	return kio.NewUring()
}

// Kind is the kernel interface in use, never EngineAuto.
func (e *Engine) Kind() EngineKind { return e.kind }

// Submit starts reads as one batch. It never waits for a device.
func (e *Engine) Submit(reads ...*Read) {
	var buf [64]*kio.Op
	if ops := e.prepare(buf[:0], reads); len(ops) > 0 {
		e.pick().Submit(ops...)
	}
}

// SubmitInline is like Submit, but may save a wake-up by making the system call itself. If that waits for
// the device, replace continues the caller's work on a new goroutine, and the result is false.
func (e *Engine) SubmitInline(replace func(), reads ...*Read) (kept bool) {
	var buf [64]*kio.Op
	ops := e.prepare(buf[:0], reads)
	return len(ops) == 0 || e.pick().SubmitInline(replace, ops...)
}

// prepare appends the operations for a queue to ops, and starts the reads that need a goroutine.
func (e *Engine) prepare(ops []*kio.Op, reads []*Read) []*kio.Op {
	for _, r := range reads {
		if r.blocking == nil {
			r.blocking, r.op.Done = r.block, r.completed
		}
		fd, ok := DirectFd(r.File)
		if !ok || len(e.queues) == 0 || e.queues[0]() == nil || !alignedTo(r.Buf, r.Off, r.File.Sector()) {
			go r.blocking()
			continue
		}
		r.op.Fd, r.op.Buf, r.op.Off = fd, r.Buf, r.Off
		ops = append(ops, &r.op)
	}
	return ops
}

// pick returns the first queue with little load, or else the least loaded. A light load thus
// stays on one queue, where it forms the longest batches.
func (e *Engine) pick() *kio.Queue {
	best := e.queues[0]()
	for _, next := range e.queues[1:] {
		if best.Load() < spillLoad {
			break
		}
		if q := next(); q != nil && q.Load() < best.Load() {
			best = q
		}
	}
	return best
}

// completed takes the kernel's result. Anything but a full read is rare, and is repeated as a
// blocking call, which distinguishes end of file from an error, and a rejected request from a failed one.
func (r *Read) completed(n int, errno syscall.Errno) (then func()) {
	r.op.Buf = nil
	switch {
	case errno == syscall.EIO: // the drive has already retried
		return r.Done(0, errno)
	case n < len(r.Buf):
		go r.blocking()
		return nil
	}
	return r.Done(n, nil)
}

func (r *Read) block() {
	if then := r.Done(r.File.ReadDirect(r.Buf, r.Off)); then != nil {
		then()
	}
}

// DirectFd returns the descriptor through which f does direct I/O, if it has one and nothing
// between f and the kernel needs to see its reads. The first call for a file opens the descriptor,
// and may block.
func DirectFd(f File) (fd int, ok bool) {
	if d, ok := f.(interface{ DirectFd() (int, bool) }); ok {
		return d.DirectFd()
	}
	return 0, false
}
