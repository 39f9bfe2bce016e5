package vfs

import (
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxRawTransfer bounds the bytes of a transfer that bypasses the Go scheduler. During the copy, the
// scheduler treats the thread as running a goroutine.
const maxRawTransfer = 256 << 10

// rawTransfer is a transfer on an in-memory file system. It bypasses the Go scheduler, which would
// otherwise wake its monitor thread for each small transfer. The values are pooled, so that a transfer does
// not allocate.
type rawTransfer struct {
	number uintptr // system call number: preadv2 or pwritev2
	iov    unix.Iovec
	off    int64
	n      int
	call   func(fd uintptr)
}

var rawTransfers = sync.Pool{New: func() any {
	t := &rawTransfer{}
	t.call = t.try
	return t
}}

func (t *rawTransfer) try(fd uintptr) {
	n, _, errno := unix.RawSyscall6(t.number, fd, uintptr(unsafe.Pointer(&t.iov)), 1, uintptr(t.off), 0, 0)
	t.n = int(n)
	if errno != 0 {
		t.n = 0
	}
}

// tryRawTransfer transfers as much of p as it can, and nothing if p is empty or too long. The caller's
// regular I/O path transfers the rest and reports any error.
func tryRawTransfer(conn syscall.RawConn, number uintptr, p []byte, off int64) int {
	if len(p) == 0 || len(p) > maxRawTransfer || off < 0 {
		return 0
	}
	t := rawTransfers.Get().(*rawTransfer)
	defer rawTransfers.Put(t)
	t.number, t.off, t.n = number, off, 0
	t.iov.Base = unsafe.SliceData(p)
	t.iov.SetLen(len(p))
	_ = conn.Control(t.call) // fails only on a closed file
	t.iov.Base = nil
	return t.n
}

// inMemory reports whether a file system keeps its files in memory, so that no call on it waits for a device.
func inMemory(dir string) bool {
	var st unix.Statfs_t
	err := ignoringEINTR(func() error { return unix.Statfs(dir, &st) })
	return err == nil && st.Type == unix.TMPFS_MAGIC
}
