package vfs

import (
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// cached reads what is in the page cache (RWF_NOWAIT). Such a call never waits for
// the device, see prompt.
type cached struct {
	memory bool        // all of the file is there; such file systems refuse the flag
	none   atomic.Bool // the file system can't; not asked again
}

// readAt reads as much of p as is in the page cache and gives its length: 0 when
// there is nothing, or on any error, which the read proper will meet as well.
func (c *cached) readAt(conn syscall.RawConn, p []byte, off int64) int {
	if c.none.Load() {
		return 0
	}
	flags := uintptr(unix.RWF_NOWAIT)
	if c.memory {
		flags = 0
	}
	n, errno := promptly(conn, unix.SYS_PREADV2, p, off, flags)
	switch errno {
	case unix.EOPNOTSUPP, unix.ENOSYS, unix.EINVAL:
		c.none.Store(true)
	}
	return n
}
