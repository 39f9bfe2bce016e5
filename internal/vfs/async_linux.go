package vfs

import (
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// asyncDepth is how many transfers of a file system the kernel has at once; others hold
// a thread each.
const asyncDepth = 64

// async has the kernel read and write past the page cache while no thread waits for it
// (Linux AIO). A thread that waits in a system call keeps a processor of the Go scheduler,
// and wakes the scheduler's watchdog, which then looks every few microseconds what
// became of it: that took more processor time than the transfer itself.
//
// A transfer takes a slot, is submitted, and waits. One of those who wait is the reaper:
// it waits for the kernel's event, as one waits for a socket, and hands out what is
// done; with its own done it leaves that to another. So a transfer alone is handed
// over to nobody, and no goroutine outlives the transfers.
type async struct {
	once  sync.Once // makes what follows, to the blank line
	queue uintptr   // the kernel's; 0: there is none
	file  *os.File  // its event, which is fd
	fd    uint32
	event syscall.RawConn
	look  func(fd uintptr) bool

	found [asyncDepth]ioEvent // the reaper's, as is count
	count int

	mu      sync.Mutex // guards all below
	slots   [asyncDepth]asyncSlot
	free    []int // slots that nobody has
	reaping bool
}

// asyncSlot is one transfer. Its bytes stay referred to until it is done.
type asyncSlot struct {
	control ioControl
	bytes   []byte
	taken   bool
	done    bool
	result  int64
	wake    chan struct{} // capacity 1: look again
}

// ioControl and ioEvent are the kernel's struct iocb and struct io_event.
type ioControl struct {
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
	_      uint64 // the ioControl's address
	result int64
	_      int64
}

const (
	ioRead       = 0 // IOCB_CMD_PREAD
	ioWrite      = 1 // IOCB_CMD_PWRITE
	ioTellsEvent = 1 // IOCB_FLAG_RESFD
)

// start asks the kernel for a queue; without one all transfers hold a thread.
func (a *async) start() {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return
	}
	a.fd, a.file = uint32(fd), os.NewFile(uintptr(fd), "event")
	var queue uintptr
	a.event, err = a.file.SyscallConn()
	if err == nil {
		if _, _, errno := unix.RawSyscall(unix.SYS_IO_SETUP, asyncDepth, uintptr(unsafe.Pointer(&queue)), 0); errno != 0 {
			return
		}
	}
	a.queue, a.look = queue, a.collect
	runtime.AddCleanup(a, func(queue uintptr) { unix.Syscall(unix.SYS_IO_DESTROY, queue, 0, 0) }, queue)
	for i := range a.slots {
		a.slots[i].wake = make(chan struct{}, 1)
		a.free = append(a.free, i)
	}
}

// transfer reads or writes p at off. ok is false when the kernel did not take it: then
// nothing was done, and the caller has to do it. It must not lengthen the file, for which
// the kernel would wait right away.
func (a *async) transfer(opcode uint16, fd uintptr, p []byte, off int64, flags int) (n int, ok bool, err error) {
	a.once.Do(a.start)
	w := a.take()
	if w == nil {
		return 0, false, nil
	}
	w.bytes = p
	c := &w.control
	c.flags, c.opcode, c.fd, c.off = uint32(flags), opcode, uint32(fd), off
	c.buf, c.n = uint64(uintptr(unsafe.Pointer(unsafe.SliceData(p)))), uint64(len(p))
	c.options, c.eventFd = ioTellsEvent, a.fd
	if a.submit(c) != 0 {
		a.put(w)
		return 0, false, nil
	}
	a.wait(w)
	result := w.result
	a.put(w)
	if result < 0 {
		return 0, true, syscall.Errno(-result)
	}
	return int(result), true, nil
}

// submit hands a transfer to the kernel. That may wait for the file system's journal or for
// room in the device's queue, and the next garbage collection would wait with it: so the Go
// scheduler is told, unless the transfer is to fail rather than wait.
func (a *async) submit(c *ioControl) (errno syscall.Errno) {
	if c.flags&unix.RWF_NOWAIT != 0 {
		_, _, errno = unix.RawSyscall(unix.SYS_IO_SUBMIT, a.queue, 1, uintptr(unsafe.Pointer(&c)))
	} else {
		_, _, errno = unix.Syscall(unix.SYS_IO_SUBMIT, a.queue, 1, uintptr(unsafe.Pointer(&c)))
	}
	return errno
}

// take gives a free slot; nil when there is none.
func (a *async) take() *asyncSlot {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.free) == 0 {
		return nil
	}
	i := a.free[len(a.free)-1]
	a.free = a.free[:len(a.free)-1]
	w := &a.slots[i]
	w.control.data, w.taken, w.done = uint64(i), true, false
	return w
}

// put frees a slot. Whoever leaves, also with a transfer that the kernel refused, wakes
// another to be the reaper if there is none.
func (a *async) put(w *asyncSlot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w.taken, w.bytes = false, nil
	a.free = append(a.free, int(w.control.data))
	if a.reaping || len(a.free) == asyncDepth {
		return
	}
	for i := range a.slots {
		if other := &a.slots[i]; other.taken && !other.done {
			other.tell()
			return
		}
	}
}

// wait returns once w is done.
func (a *async) wait(w *asyncSlot) {
	for {
		a.mu.Lock()
		done, reap := w.done, !w.done && !a.reaping
		a.reaping = a.reaping || reap
		a.mu.Unlock()
		switch {
		case done:
			return
		case reap:
			a.reap(w)
		default:
			<-w.wake
		}
	}
}

// reap hands out what is done, until w is.
func (a *async) reap(w *asyncSlot) {
	for done := false; !done; {
		if err := a.event.Read(a.look); err != nil {
			panic("the event of asynchronous transfers: " + err.Error())
		}
		done = a.handOut(w)
	}
}

// collect asks the kernel what is done; false: nothing yet. The event is never read:
// the poller tells of each time that it is raised.
func (a *async) collect(uintptr) bool {
	var now unix.Timespec
	n, _, errno := unix.RawSyscall6(unix.SYS_IO_GETEVENTS, a.queue, 0, asyncDepth, uintptr(unsafe.Pointer(&a.found)), uintptr(unsafe.Pointer(&now)), 0)
	if a.count = int(n); errno != 0 {
		a.count = 0
	}
	return a.count > 0
}

// handOut wakes those whose transfers are done. With w done its owner reaps no more.
func (a *async) handOut(w *asyncSlot) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range a.found[:a.count] {
		other := &a.slots[e.data]
		other.done, other.result = true, e.result
		if other != w {
			other.tell()
		}
	}
	a.reaping = !w.done
	return w.done
}

// tell has a waiter look again; one that was told already will.
func (w *asyncSlot) tell() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}
