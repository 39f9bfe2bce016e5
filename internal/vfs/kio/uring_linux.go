package kio

import (
	"errors"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/vfs/uring"
)

// From linux/io_uring.h.
const (
	uringRead  = 22
	uringWrite = 23
)

// sqe is struct io_uring_sqe.
type sqe struct {
	opcode uint8
	_      [3]uint8
	fd     int32
	off    int64
	buf    uint64
	n      uint32
	_      uint32
	data   uint64
	_      [3]uint64
}

// uringBackend is the backend for io_uring.
type uringBackend struct {
	ring  *uring.Ring[sqe]
	event event // interrupts a wait
}

// NewUring returns a Queue that uses io_uring. It fails where the kernel is older than 5.6 or a
// policy forbids io_uring, as Docker's default seccomp profile does.
func NewUring() (*Queue, error) {
	ring, err := uring.New[sqe](Depth, uring.SetupSubmitAll|uring.SetupCoopTaskrun)
	if errors.Is(err, unix.EINVAL) {
		ring, err = uring.New[sqe](Depth, 0)
	}
	if err != nil {
		return nil, err
	}
	u := &uringBackend{ring: ring}
	if u.event, err = newEvent(); err != nil {
		ring.Close()
		return nil, err
	}
	runtime.AddCleanup(u, func(u uringBackend) { u.ring.Close(); _ = unix.Close(int(u.event)) }, *u)
	return newQueue(u, true), nil
}

func (u *uringBackend) submit(ops *[Depth]*Op, slots []slot) (int, syscall.Errno) {
	for _, s := range slots {
		op := ops[s]
		e := sqe{opcode: uringRead, fd: int32(op.Fd), off: op.Off, data: uint64(s),
			buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(op.Buf)))), n: uint32(len(op.Buf))}
		if op.Write {
			e.opcode = uringWrite
		}
		u.ring.Push(e)
	}
	return u.ring.Submit()
}

func (u *uringBackend) reap(list []completion) []completion {
	for c, ok := u.ring.Pop(); ok; c, ok = u.ring.Pop() {
		list = append(list, completion{slot(c.UserData), int(c.Result)})
	}
	return list
}

// wait polls on this thread rather than through Go's poller, because the kernel has to wake this
// thread for a completion in any case.
func (u *uringBackend) wait() {
	fds := [2]unix.PollFd{{Fd: int32(u.ring.Fd), Events: unix.POLLIN}, {Fd: int32(u.event), Events: unix.POLLIN}}
	if _, err := unix.Ppoll(fds[:], nil, nil); err == nil && fds[1].Revents != 0 {
		u.event.reset()
	}
}

func (u *uringBackend) interrupt() { u.event.raise() }
