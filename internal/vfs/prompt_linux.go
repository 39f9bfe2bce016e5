package vfs

import (
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// promptMost bounds, in bytes, a transfer that the Go scheduler is not told of: for
// as long as it takes to copy them it takes the thread for a running goroutine.
const promptMost = 256 << 10

// prompt is a transfer on a file system in memory. The scheduler is not told of
// it: telling it wakes its watchdog thread for each small one. Kept for reuse, so that
// none allocates.
type prompt struct {
	number uintptr // of the system call: preadv2 or pwritev2
	iov    unix.Iovec
	off    int64
	n      int
	call   func(fd uintptr)
}

var prompts = sync.Pool{New: func() any {
	t := &prompt{}
	t.call = t.try
	return t
}}

func (t *prompt) try(fd uintptr) {
	n, _, errno := unix.RawSyscall6(t.number, fd, uintptr(unsafe.Pointer(&t.iov)), 1, uintptr(t.off), 0, 0)
	t.n = int(n)
	if errno != 0 {
		t.n = 0
	}
}

// promptly moves as much of p as it can, none when p is empty or too long. Errors, and
// what is left, are for the transfer proper.
func promptly(conn syscall.RawConn, number uintptr, p []byte, off int64) int {
	if len(p) == 0 || len(p) > promptMost || off < 0 {
		return 0
	}
	t := prompts.Get().(*prompt)
	defer prompts.Put(t)
	t.number, t.off, t.n = number, off, 0
	t.iov.Base = unsafe.SliceData(p)
	t.iov.SetLen(len(p))
	_ = conn.Control(t.call) // fails on a closed file alone
	t.iov.Base = nil
	return t.n
}

// inMemory tells whether a file system keeps its files in memory, so that nothing there
// waits for a device.
func inMemory(dir string) bool {
	var st unix.Statfs_t
	err := ignoringEINTR(func() error { return unix.Statfs(dir, &st) })
	return err == nil && st.Type == unix.TMPFS_MAGIC
}
