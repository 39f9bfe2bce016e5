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

// From linux/io_uring.h.
const (
	setupSubmitAll   = 1 << 7 // Linux 5.18: an entry that fails does not end the batch
	setupCoopTaskrun = 1 << 8 // Linux 5.19: completions do not interrupt a running thread
	featureRWCurPos  = 1 << 3 // Linux 5.6, which also added uringRead and uringWrite
	offsetEntries    = 0x10000000
	uringRead        = 22
	uringWrite       = 23
)

// uringParams is struct io_uring_params.
type uringParams struct {
	sqEntries, cqEntries, flags uint32
	_                           [2]uint32
	features                    uint32
	_                           [4]uint32
	sq                          struct {
		head, tail, _, _, _, _, array uint32
		_                             [3]uint32
	}
	cq struct {
		head, tail, _, _, _, cqes uint32
		_                         [4]uint32
	}
}

// sqe and cqe are struct io_uring_sqe and struct io_uring_cqe.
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

type cqe struct {
	data   uint64
	result int32
	_      uint32
}

// uring is the backend for io_uring.
type uring struct {
	uringResources
	sqTail, cqHead, cqTail *atomic.Uint32
	sqes                   *[Depth]sqe
	cqes                   *[2 * Depth]cqe
}

// uringResources are what a ring holds in the kernel.
type uringResources struct {
	fd             int
	event          event // interrupts a wait
	rings, entries []byte
}

// NewUring returns a Queue that uses io_uring. It fails where the kernel is older than 5.6 or a
// policy forbids io_uring, as Docker's default seccomp profile does.
func NewUring() (*Queue, error) {
	p := uringParams{flags: setupSubmitAll | setupCoopTaskrun}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, Depth, uintptr(unsafe.Pointer(&p)), 0)
	if errno == unix.EINVAL {
		p = uringParams{}
		fd, _, errno = unix.Syscall(unix.SYS_IO_URING_SETUP, Depth, uintptr(unsafe.Pointer(&p)), 0)
	}
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	u := &uring{uringResources: uringResources{fd: int(fd), event: -1}}
	if err := u.attach(&p); err != nil {
		u.release()
		return nil, err
	}
	runtime.AddCleanup(u, uringResources.release, u.uringResources)
	return newQueue(u, true), nil
}

// attach maps the ring's memory.
func (u *uring) attach(p *uringParams) (err error) {
	if p.features&featureRWCurPos == 0 {
		return errors.New("io_uring needs Linux 5.6 or later")
	}
	if u.event, err = newEvent(); err != nil {
		return err
	}
	const access, sharing = unix.PROT_READ | unix.PROT_WRITE, unix.MAP_SHARED | unix.MAP_POPULATE
	size := max(p.sq.array+p.sqEntries*4, p.cq.cqes+p.cqEntries*uint32(unsafe.Sizeof(cqe{})))
	if u.rings, err = unix.Mmap(u.fd, 0, int(size), access, sharing); err == nil {
		u.entries, err = unix.Mmap(u.fd, offsetEntries, int(unsafe.Sizeof(*u.sqes)), access, sharing)
	}
	if err != nil {
		return os.NewSyscallError("mmap io_uring", err)
	}
	at := func(offset uint32) unsafe.Pointer { return unsafe.Pointer(&u.rings[offset]) }
	u.sqTail, u.cqHead, u.cqTail = (*atomic.Uint32)(at(p.sq.tail)), (*atomic.Uint32)(at(p.cq.head)), (*atomic.Uint32)(at(p.cq.tail))
	u.sqes, u.cqes = (*[Depth]sqe)(unsafe.Pointer(&u.entries[0])), (*[2 * Depth]cqe)(at(p.cq.cqes))
	order := (*[Depth]uint32)(at(p.sq.array))
	for i := range order {
		order[i] = uint32(i)
	}
	return nil
}

// release ignores errors: they only say that a part was never acquired.
func (r uringResources) release() {
	_, _ = unix.Munmap(r.rings), unix.Munmap(r.entries)
	_, _ = unix.Close(r.fd), unix.Close(int(r.event))
}

func (u *uring) submit(ops *[Depth]*Op, slots []slot) (int, syscall.Errno) {
	tail := u.sqTail.Load()
	for i, s := range slots {
		op, e := ops[s], &u.sqes[(tail+uint32(i))%Depth]
		*e = sqe{opcode: uringRead, fd: int32(op.Fd), off: op.Off, data: uint64(s),
			buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(op.Buf)))), n: uint32(len(op.Buf))}
		if op.Write {
			e.opcode = uringWrite
		}
	}
	u.sqTail.Store(tail + uint32(len(slots)))
	n, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(u.fd), uintptr(len(slots)), 0, 0, 0, 0)
	if errno != 0 {
		n = 0
	} else if n == 0 {
		errno = unix.EAGAIN
	}
	u.sqTail.Store(tail + uint32(n)) // withdraws the entries that the kernel did not take
	return int(n), errno
}

func (u *uring) reap(list []completion) []completion {
	head, tail := u.cqHead.Load(), u.cqTail.Load()
	for ; head != tail; head++ {
		e := &u.cqes[head%(2*Depth)]
		list = append(list, completion{slot(e.data), int(e.result)})
	}
	u.cqHead.Store(head)
	return list
}

// wait polls on this thread rather than through Go's poller, because the kernel has to wake this
// thread for a completion in any case.
func (u *uring) wait() {
	fds := [2]unix.PollFd{{Fd: int32(u.fd), Events: unix.POLLIN}, {Fd: int32(u.event), Events: unix.POLLIN}}
	if _, err := unix.Ppoll(fds[:], nil, nil); err == nil && fds[1].Revents != 0 {
		u.event.reset()
	}
}

func (u *uring) interrupt() { u.event.raise() }
