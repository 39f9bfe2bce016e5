package kio

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// iocb and ioEvent are the kernel's struct iocb and struct io_event.
type iocb struct {
	data    uint64
	_       uint32 // reserved for the kernel
	flags   uint32
	opcode  uint16
	_       int16 // priority
	fd      uint32
	buf, n  uint64
	off     int64
	_       uint64
	options uint32
	eventFd uint32
}

type ioEvent struct {
	data   uint64
	_      uint64 // the iocb's address
	result int64
	_      int64
}

const (
	aioRead       = 0 // IOCB_CMD_PREAD
	aioWrite      = 1 // IOCB_CMD_PWRITE
	aioRaiseEvent = 1 // IOCB_FLAG_RESFD
)

// aioRing is the kernel's struct aio_ring, which is followed by size ioEvents. The kernel maps it at
// the address that identifies a context.
type aioRing struct {
	_, size                            uint32
	head, tail                         atomic.Uint32
	magic, _, incompatible, headerSize uint32
}

const aioRingMagic = 0xa10a10a1

// aioContext is a Linux AIO context. Completions raise an event that Go's poller watches, so
// waiting for them holds no thread.
type aioContext struct {
	id     uintptr
	ring   *aioRing
	event  event
	poller syscall.RawConn // of event, which it keeps open
}

func newAIOContext(depth int) (*aioContext, error) {
	e, err := newEvent()
	if err != nil {
		return nil, err
	}
	c, file := &aioContext{event: e}, os.NewFile(uintptr(e), "aio event")
	if c.poller, err = file.SyscallConn(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(depth), uintptr(unsafe.Pointer(&c.ring)), 0); errno != 0 {
		return nil, errors.Join(os.NewSyscallError("io_setup", errno), file.Close())
	}
	c.id = uintptr(unsafe.Pointer(c.ring))
	runtime.AddCleanup(c, func(id uintptr) { unix.Syscall(unix.SYS_IO_DESTROY, id, 0, 0) }, c.id)
	if r := c.ring; r.magic != aioRingMagic || r.incompatible != 0 || uintptr(r.headerSize) != unsafe.Sizeof(*r) {
		return nil, errors.New("the kernel's AIO ring has an unknown layout")
	}
	return c, nil
}

// describe returns the control block of op, whose completion will carry data.
func (c *aioContext) describe(op *Op, data uint64) iocb {
	b := iocb{data: data, opcode: aioRead, fd: uint32(op.Fd), off: op.Off, options: aioRaiseEvent, eventFd: uint32(c.event),
		buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(op.Buf)))), n: uint64(len(op.Buf))}
	if op.Write {
		b.opcode = aioWrite
	}
	return b
}

// submit returns how many control blocks the kernel took, or why it refused the first.
func (c *aioContext) submit(blocks ...*iocb) (int, syscall.Errno) {
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, c.id, uintptr(len(blocks)), uintptr(unsafe.Pointer(&blocks[0])))
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// ready reports whether there are completions to collect.
func (c *aioContext) ready() bool { return c.ring.head.Load() != c.ring.tail.Load() }

// collect copies the completions that are ready into buf, and returns them. It makes no system call. Only one
// goroutine collects at a time.
func (c *aioContext) collect(buf []ioEvent) []ioEvent {
	events := unsafe.Slice((*ioEvent)(unsafe.Add(unsafe.Pointer(c.ring), c.ring.headerSize)), c.ring.size)
	n, head, tail := 0, c.ring.head.Load(), c.ring.tail.Load()
	for ; head != tail && n < len(buf); n, head = n+1, (head+1)%c.ring.size {
		buf[n] = events[head]
	}
	c.ring.head.Store(head)
	return buf[:n]
}

// await calls ready now and whenever the event is raised, until it returns true.
func (c *aioContext) await(ready func(fd uintptr) bool) {
	if err := c.poller.Read(ready); err != nil {
		panic("wait for asynchronous I/O: " + err.Error()) // the event has no deadline and is never closed
	}
}

// aio is the backend for Linux AIO.
type aio struct {
	context     *aioContext
	blocks      [Depth]iocb
	pointers    [Depth]*iocb
	inline      [maxInline]*iocb
	events      [Depth]ioEvent
	interrupted atomic.Bool
	woken       func(fd uintptr) bool // bound once
}

// AIOAllowed reports whether the kernel has Linux AIO and no policy forbids it. The check does not count
// against fs.aio-max-nr.
func AIOAllowed() bool {
	var id uintptr
	_, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 0, uintptr(unsafe.Pointer(&id)), 0)
	return errno == unix.EINVAL // a context needs at least one event
}

// NewAIO returns a Queue that uses Linux AIO.
func NewAIO() (*Queue, error) {
	c, err := newAIOContext(Depth)
	if err != nil {
		return nil, err
	}
	a := &aio{context: c}
	// The event needs no reset: the poller is edge-triggered.
	a.woken = func(uintptr) bool { return a.interrupted.Swap(false) || c.ready() }
	return newQueue(a, false), nil
}

// describe fills the control blocks of slots, and lists them in pointers. A read must not wait for
// the lock of a file that is being written, because the reads of other files would wait with it.
func (a *aio) describe(pointers []*iocb, ops *[Depth]*Op, slots []slot) []*iocb {
	for i, s := range slots {
		a.blocks[s] = a.context.describe(ops[s], uint64(s))
		if !ops[s].Write {
			a.blocks[s].flags = unix.RWF_NOWAIT
		}
		pointers[i] = &a.blocks[s]
	}
	return pointers[:len(slots)]
}

func (a *aio) submit(ops *[Depth]*Op, slots []slot) (int, syscall.Errno) {
	return a.context.submit(a.describe(a.pointers[:], ops, slots)...)
}

func (a *aio) prepareInline(ops *[Depth]*Op, slots []slot) { a.describe(a.inline[:], ops, slots) }

func (a *aio) submitInline(n int) int {
	n, _ = a.context.submit(a.inline[:n]...)
	return n
}

func (a *aio) reap(list []completion) []completion {
	for _, e := range a.context.collect(a.events[:]) {
		list = append(list, completion{slot(e.data), int(e.result)})
	}
	return list
}

func (a *aio) wait() { a.context.await(a.woken) }

func (a *aio) interrupt() {
	a.interrupted.Store(true)
	a.context.event.raise()
}
