package vfs

import "golang.org/x/sys/unix"

// DropCached evicts a file's clean pages from the page cache, so that later reads come from the device. It is only
// a hint, and does nothing for a file without a descriptor.
func DropCached(f File) {
	if fd, ok := f.Fd(); ok {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
	}
}
