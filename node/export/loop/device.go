package loop

import (
	"context"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// releaseTimeout bounds the wait for the kernel to release the file. It does so only
// when no process has the device open any more.
const releaseTimeout = 2 * time.Second

// device is a /dev/loopN whose file this process serves.
type device struct {
	path   string
	server *fuse.Server
	stop   context.CancelFunc
	done   chan struct{} // closed when the kernel has released the file
}

func (d *device) Path() string          { return d.path }
func (d *device) Done() <-chan struct{} { return d.done }

func (d *device) Resize(size int64) error {
	// Older kernels take the size from the cached inode. Storing the last byte extends
	// that, and direct I/O never reads the stored byte.
	if status := d.server.InodeNotifyStoreCache(fileNode, size-1, []byte{0}); !status.Ok() {
		return failure("resize "+d.path, unix.Errno(status))
	}
	return failure("resize "+d.path, control(d.path, unix.O_RDONLY, func(fd int) error {
		return unix.IoctlSetInt(fd, unix.LOOP_SET_CAPACITY, 0)
	}))
}

func (d *device) Close() error {
	d.stop()
	select {
	case <-d.done: // cleared from outside; the number may already be another device's
		return nil
	default:
	}
	if err := (Driver{}).Remove(d.path); err != nil {
		return err
	}
	select {
	case <-d.done:
	case <-time.After(releaseTimeout):
	}
	return nil
}
