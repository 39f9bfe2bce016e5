package export

import (
	"context"
	"iter"
	"syscall"

	"strake/client"
)

// Disk is what a front end serves. Its methods block, accept any alignment and are
// safe for concurrent use. They do not keep p after they return.
type Disk interface {
	// Name is [tenant/]volume[@snapshot].
	Name() string
	// Size is the size in bytes. It can grow.
	Size() int64
	// ReadOnly reports whether the disk refuses changes.
	ReadOnly() bool
	// Read fills p. A range that ends past Size is an error.
	Read(ctx context.Context, p []byte, off int64) error
	// Write stores p. With fua it returns only when p is durable.
	Write(ctx context.Context, p []byte, off int64, fua bool) error
	// Flush makes durable every change that completed before it, by any caller.
	Flush(ctx context.Context) error
	// Discard frees the whole 4 KiB blocks within the range, which then read as zeros.
	Discard(ctx context.Context, off, n int64) error
	// Zero makes exactly the range read as zeros, and frees its whole blocks.
	Zero(ctx context.Context, off, n int64) error
	// Extents lists the allocated ranges, as client.Volume.Extents does.
	Extents(ctx context.Context, off, n int64) iter.Seq2[client.Extent, error]
}

// Driver makes a Disk a block device of this machine's kernel.
type Driver interface {
	// Name is the driver's name on the command line.
	Name() string
	// Available returns nil if this process can use the driver, and otherwise an
	// error whose hint says what to do.
	Available() error
	// Attach creates a device and returns when it works. ctx bounds only the call.
	Attach(ctx context.Context, d Disk) (Device, error)
	// Resume takes over the device at path, whose daemon has died. The kernel then
	// sends the requests that were in flight again. Errors: client.ErrNotFound if the
	// device is gone, errors.ErrUnsupported if the driver's devices can't be resumed.
	Resume(ctx context.Context, d Disk, path string) (Device, error)
	// Remove deletes the device at path, whose daemon has died. Waiting requests
	// fail. A device that is already gone is not an error.
	Remove(path string) error
}

// Device is a block device that this process serves.
type Device interface {
	// Path is the device node, such as /dev/nbd0.
	Path() string
	// Resize announces the disk's new size to the kernel.
	Resize(size int64) error
	// Done is closed when the device has stopped, by Close or from outside.
	Done() <-chan struct{}
	// Close removes the device and waits for its requests to end. It does not close the Disk.
	Close() error
}

// Errno returns the error number that a kernel expects for an error of a Disk, or 0 for nil.
func Errno(err error) syscall.Errno {
	if err == nil {
		return 0
	}
	switch client.KindOf(err) {
	case client.ErrNoSpace:
		return syscall.ENOSPC
	case client.ErrReadOnly:
		return syscall.EROFS
	case client.ErrOutOfRange, client.ErrInvalidArgument:
		return syscall.EINVAL
	}
	return syscall.EIO
}
