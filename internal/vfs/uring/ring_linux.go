package uring

import (
	"errors"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants of <linux/io_uring.h>.
const (
	SetupSubmitAll   = 1 << 7  // Linux 5.18: an entry that fails does not end the batch
	SetupCoopTaskrun = 1 << 8  // Linux 5.19: completions do not interrupt a running thread
	SetupSQE128      = 1 << 10 // submission entries have 128 bytes instead of 64

	featureRWCurPos = 1 << 3 // Linux 5.6, which also added plain reads and writes
	enterGetEvents  = 1 << 0
	offsetEntries   = 0x10000000
)

// params is struct io_uring_params. The last two groups are offsets into the mapping.
type params struct {
	sqEntries, cqEntries, flags, _, _, features, _, _, _, _ uint32
	sqHead, sqTail, _, _, _, _, sqArray, _, _, _            uint32
	cqHead, cqTail, _, _, _, cqArray, _, _, _, _            uint32
}

// Completion is struct io_uring_cqe.
type Completion struct {
	UserData uint64
	Result   int32
	_        uint32
}

// Ring is an io_uring with submission entries of type S. Each of its two queues has one user at a
// time. There must never be more operations in flight than it has entries.
type Ring[S any] struct {
	Fd             int
	rings, entries []byte // mappings
	submissions    []S
	completions    []Completion

	sqHead, sqTail, cqHead, cqTail *atomic.Uint32 // shared with the kernel
}

// New sets up a ring with at least the given number of entries.
func New[S any](entries int, flags uint32) (*Ring[S], error) {
	p := params{flags: flags}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(entries), uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	r := &Ring[S]{Fd: int(fd)}
	if err := r.mmap(&p); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Ring[S]) mmap(p *params) (err error) {
	if p.features&featureRWCurPos == 0 {
		return errors.New("io_uring needs Linux 5.6 or later")
	}
	const access, sharing = unix.PROT_READ | unix.PROT_WRITE, unix.MAP_SHARED | unix.MAP_POPULATE
	size := max(p.sqArray+p.sqEntries*4, p.cqArray+p.cqEntries*uint32(unsafe.Sizeof(Completion{})))
	if r.rings, err = unix.Mmap(r.Fd, 0, int(size), access, sharing); err == nil {
		r.entries, err = unix.Mmap(r.Fd, offsetEntries, int(p.sqEntries)*int(unsafe.Sizeof(*new(S))), access, sharing)
	}
	if err != nil {
		return os.NewSyscallError("mmap io_uring", err)
	}
	r.sqHead, r.sqTail = View[atomic.Uint32](r.rings[p.sqHead:]), View[atomic.Uint32](r.rings[p.sqTail:])
	r.cqHead, r.cqTail = View[atomic.Uint32](r.rings[p.cqHead:]), View[atomic.Uint32](r.rings[p.cqTail:])
	r.submissions = unsafe.Slice(View[S](r.entries), p.sqEntries)
	r.completions = unsafe.Slice(View[Completion](r.rings[p.cqArray:]), p.cqEntries)
	order := unsafe.Slice(View[uint32](r.rings[p.sqArray:]), p.sqEntries)
	for i := range order {
		order[i] = uint32(i)
	}
	return nil
}

// Push queues an operation for the next Submit or Enter.
func (r *Ring[S]) Push(s S) {
	tail := r.sqTail.Load()
	r.submissions[tail&uint32(len(r.submissions)-1)] = s // the length is a power of two
	r.sqTail.Store(tail + 1)
}

// Submit makes one attempt to submit the queued operations. It returns how many the kernel took,
// and withdraws the others.
func (r *Ring[S]) Submit() (int, unix.Errno) {
	head := r.sqHead.Load()
	n, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.Fd), uintptr(r.sqTail.Load()-head), 0, 0, 0, 0)
	if errno != 0 {
		n = 0
	} else if n == 0 {
		errno = unix.EAGAIN
	}
	r.sqTail.Store(head + uint32(n))
	return int(n), errno
}

// Enter submits all queued operations and waits for a number of completions.
func (r *Ring[S]) Enter(wait int) error {
	for {
		queued := r.sqTail.Load() - r.sqHead.Load()
		n, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.Fd), uintptr(queued), uintptr(wait), enterGetEvents, 0, 0)
		switch {
		case errno == unix.EINTR || errno == unix.EAGAIN:
		case errno != 0:
			return os.NewSyscallError("io_uring_enter", errno)
		case uint32(n) == queued && int(r.cqTail.Load()-r.cqHead.Load()) >= wait:
			return nil
		}
	}
}

// Peek returns the oldest completion, if there is one.
func (r *Ring[S]) Peek() (Completion, bool) {
	head := r.cqHead.Load()
	if head == r.cqTail.Load() {
		return Completion{}, false
	}
	return r.completions[head&uint32(len(r.completions)-1)], true
}

// Pop is Peek, and removes the completion.
func (r *Ring[S]) Pop() (Completion, bool) {
	c, ok := r.Peek()
	if ok {
		r.cqHead.Add(1)
	}
	return c, ok
}

// Close ignores errors: they only say that a part was never mapped.
func (r *Ring[S]) Close() {
	_, _, _ = unix.Munmap(r.entries), unix.Munmap(r.rings), unix.Close(r.Fd)
}

// View interprets the start of memory that is shared with the kernel as a T.
func View[T any](b []byte) *T { return (*T)(unsafe.Pointer(&b[0])) }
