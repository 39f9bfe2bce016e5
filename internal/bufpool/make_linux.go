package bufpool

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	hugePage = 2 << 20
	// hugeFrom is the smallest buffer that is worth a huge page.
	hugeFrom = 128 << 10
)

// Make allocates a buffer that will be reused for I/O, and asks the kernel to back a large one
// with huge pages. That saves a page fault for every 4 KiB, and lets a drive transfer the buffer
// as one segment.
func Make(n int) []byte {
	b := make([]byte, n)
	if n >= hugeFrom {
		// The range is rounded outward, so it can include neighbours on the Go heap. The advice does
		// not change their content.
		start := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
		from, to := start&^(hugePage-1), (start+uintptr(n)+hugePage-1)&^(hugePage-1)
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE) // only a hint
	}
	return b
}
