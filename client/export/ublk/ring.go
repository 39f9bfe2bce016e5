package ublk

import (
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants of <linux/io_uring.h>.
const (
	ringCooperative = 1 << 8  // IORING_SETUP_COOP_TASKRUN
	ringWideEntries = 1 << 10 // IORING_SETUP_SQE128
	ringGetEvents   = 1 << 0  // IORING_ENTER_GETEVENTS
	ringEntriesAt   = 0x10000000

	ringOpPoll    = 6
	ringOpCommand = 46
)

// ringParams is struct io_uring_params. The last two groups are offsets into the mapping.
type ringParams struct {
	sqEntries, cqEntries, flags uint32
	_                           [7]uint32

	sqHead, sqTail uint32
	_              [4]uint32
	sqArray        uint32
	_              [3]uint32

	cqHead, cqTail uint32
	_              [3]uint32
	cqArray        uint32
	_              [4]uint32
}

// submission is a 128-byte submission queue entry.
type submission struct {
	opcode   uint8
	_        [3]byte
	fd       int32
	command  uint32
	_        [4]uint32
	events   uint32 // of a poll
	userData uint64
	_        uint64
	argument [10]uint64
}

// completion is a completion queue entry.
type completion struct {
	userData uint64
	result   int32
	_        uint32
}

// ring is the part of io_uring that ublk needs. One thread uses it, and never has more
// operations outstanding than the ring has entries.
type ring struct {
	fd             int
	shared, mapped []byte
	submissions    []submission
	completions    []completion

	sqHead, sqTail, cqHead, cqTail *atomic.Uint32 // shared with the kernel
}

func newRing(entries int) (*ring, error) {
	p := ringParams{flags: ringCooperative | ringWideEntries}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(entries), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	r := &ring{fd: int(fd)}
	if err := r.mmap(&p); err != nil {
		r.close()
		return nil, os.NewSyscallError("mmap", err)
	}
	return r, nil
}

func (r *ring) mmap(p *ringParams) (err error) {
	const access = unix.PROT_READ | unix.PROT_WRITE
	size := max(p.sqArray+p.sqEntries*4, p.cqArray+p.cqEntries*uint32(unsafe.Sizeof(completion{})))
	if r.shared, err = unix.Mmap(r.fd, 0, int(size), access, unix.MAP_SHARED); err != nil {
		return err
	}
	size = p.sqEntries * uint32(unsafe.Sizeof(submission{}))
	if r.mapped, err = unix.Mmap(r.fd, ringEntriesAt, int(size), access, unix.MAP_SHARED); err != nil {
		return err
	}
	r.sqHead, r.sqTail = view[atomic.Uint32](r.shared[p.sqHead:]), view[atomic.Uint32](r.shared[p.sqTail:])
	r.cqHead, r.cqTail = view[atomic.Uint32](r.shared[p.cqHead:]), view[atomic.Uint32](r.shared[p.cqTail:])
	r.submissions = unsafe.Slice(view[submission](r.mapped), p.sqEntries)
	r.completions = unsafe.Slice(view[completion](r.shared[p.cqArray:]), p.cqEntries)
	order := unsafe.Slice(view[uint32](r.shared[p.sqArray:]), p.sqEntries)
	for i := range order {
		order[i] = uint32(i)
	}
	return nil
}

// push queues an operation for the next enter.
func (r *ring) push(s submission) {
	tail := r.sqTail.Load()
	r.submissions[tail%uint32(len(r.submissions))] = s
	r.sqTail.Store(tail + 1)
}

// enter submits the queued operations and waits for a number of completions.
func (r *ring) enter(wait int) error {
	for {
		queued := r.sqTail.Load() - r.sqHead.Load()
		n, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(queued), uintptr(wait), ringGetEvents, 0, 0)
		switch {
		case errno == unix.EINTR || errno == unix.EAGAIN:
		case errno != 0:
			return os.NewSyscallError("io_uring_enter", errno)
		case uint32(n) == queued && int(r.cqTail.Load()-r.cqHead.Load()) >= wait:
			return nil
		}
	}
}

// peek returns the oldest completion, if there is one.
func (r *ring) peek() (completion, bool) {
	head := r.cqHead.Load()
	if head == r.cqTail.Load() {
		return completion{}, false
	}
	return r.completions[head%uint32(len(r.completions))], true
}

// pop is peek, and removes the completion.
func (r *ring) pop() (completion, bool) {
	c, ok := r.peek()
	if ok {
		r.cqHead.Add(1)
	}
	return c, ok
}

func (r *ring) close() {
	unmap(r.mapped)
	unmap(r.shared)
	unix.Close(r.fd)
}

// command returns the submission of a driver command with its argument.
func command[T controlCommand | queueCommand](fd int, op uint32, argument T) submission {
	s := submission{opcode: ringOpCommand, fd: int32(fd), command: op}
	*(*T)(unsafe.Pointer(&s.argument)) = argument
	return s
}

// view interprets the start of memory that is shared with the kernel as a T.
func view[T any](b []byte) *T { return (*T)(unsafe.Pointer(&b[0])) }

func unmap(b []byte) {
	if b != nil {
		_ = unix.Munmap(b) // fails only for memory that is not mapped
	}
}
