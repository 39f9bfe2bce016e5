package kio

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// iocb and ioEvent are the kernel's struct iocb and struct io_event.
type iocb struct {
	data    uint64
	_       uint32 // the kernel's own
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

// aioContext is a Linux AIO context. Completions raise an event that Go's poller watches, so
// waiting for them holds no thread.
type aioContext struct {
	id     uintptr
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
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(depth), uintptr(unsafe.Pointer(&c.id)), 0); errno != 0 {
		return nil, errors.Join(os.NewSyscallError("io_setup", errno), file.Close())
	}
	runtime.AddCleanup(c, func(id uintptr) { unix.Syscall(unix.SYS_IO_DESTROY, id, 0, 0) }, c.id)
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

// collect returns the completions that are ready, in room. It does not wait.
func (c *aioContext) collect(room []ioEvent) []ioEvent {
	var now unix.Timespec
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_GETEVENTS, c.id, 0, uintptr(len(room)), uintptr(unsafe.Pointer(&room[0])), uintptr(unsafe.Pointer(&now)), 0)
	if errno != 0 {
		return room[:0]
	}
	return room[:n]
}

// await calls ready now and whenever the event is raised, until it returns true.
func (c *aioContext) await(ready func(fd uintptr) bool) {
	if err := c.poller.Read(ready); err != nil {
		panic("wait for asynchronous I/O: " + err.Error()) // the event has no deadline and is never closed
	}
}

// aio is the backend for Linux AIO.
type aio struct {
	context  *aioContext
	blocks   [Depth]iocb
	pointers [Depth]*iocb
	events   [Depth]ioEvent
}

// NewAIO returns a Queue that uses Linux AIO.
func NewAIO() (*Queue, error) {
	c, err := newAIOContext(Depth)
	if err != nil {
		return nil, err
	}
	return newQueue(&aio{context: c}, false), nil
}

func (a *aio) submit(ops *[Depth]*Op, slots []slot) (int, syscall.Errno) {
	for i, s := range slots {
		a.blocks[s] = a.context.describe(ops[s], uint64(s))
		a.pointers[i] = &a.blocks[s]
	}
	return a.context.submit(a.pointers[:len(slots)]...)
}

func (a *aio) reap(list []completion) []completion {
	for _, e := range a.context.collect(a.events[:]) {
		list = append(list, completion{slot(e.data), int(e.result)})
	}
	return list
}

func (a *aio) wait()      { a.context.await(func(fd uintptr) bool { return event(fd).reset() }) }
func (a *aio) interrupt() { a.context.event.raise() }
