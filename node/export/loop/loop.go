package loop

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/node/export"
)

const (
	fuseDevice    = "/dev/fuse"
	controlDevice = "/dev/loop-control"
	// label marks the loop devices that are strake's.
	label = "strake:"
	// sectorSize is also the physical sector size, which a loop device cannot set separately. A larger one
	// would break file systems and partition tables that were made with any of the drivers.
	sectorSize = 512
	maxRequest = 1 << 20
	queueDepth = 128
	// configureTries bounds the races with other programs for a free loop device.
	configureTries = 64
)

// Driver attaches disks as /dev/loopN.
type Driver struct{}

var _ export.Driver = Driver{}

// Name implements export.Driver.
func (Driver) Name() string { return "loop" }

// Available implements export.Driver.
func (Driver) Available() error {
	for _, need := range [][2]string{{fuseDevice, "fuse"}, {controlDevice, "loop"}} {
		f, err := os.OpenFile(need[0], os.O_RDWR, 0)
		if errors.Is(err, fs.ErrPermission) {
			return failure("use the loop driver", err)
		}
		if err != nil {
			return &client.Error{Op: "use the loop driver", Kind: client.ErrUnavailable, Cause: err,
				Hint: fmt.Sprintf("run `modprobe %s`; in a container, pass %s in", need[1], need[0])}
		}
		f.Close()
	}
	return nil
}

// Attach implements export.Driver.
func (Driver) Attach(ctx context.Context, d export.Disk) (export.Device, error) {
	dir, err := os.MkdirTemp("", "strake-loop-")
	if err != nil {
		return nil, failure("create a mount point", err)
	}
	defer os.Remove(dir)
	deviceCtx, stop := context.WithCancel(context.Background())
	server, err := fuse.NewServer(&fileSystem{fuse.NewDefaultRawFileSystem(), d, deviceCtx}, dir, &fuse.MountOptions{
		Name: "strake", FsName: "strake", DirectMountStrict: true, AllowOther: true, Options: []string{"default_permissions"},
		MaxWrite: maxRequest, MaxBackground: queueDepth, DisableXAttrs: true, DisableSplice: true,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO, DisabledCapabilities: fuse.CAP_PASSTHROUGH,
	})
	if err != nil {
		stop()
		return nil, failure("mount a FUSE file system", err)
	}
	dev := &device{server: server, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(dev.done)
		server.Serve()
	}()
	keep := context.AfterFunc(ctx, stop) // ends a partition scan that waits for servers
	dev.path, err = configure(filepath.Join(dir, path.Base(d.Name())), d)
	if !keep() {
		err = ctx.Err()
	}
	if err = errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
		stop()
		return nil, failure("create a loop device", errors.Join(err, Driver{}.Remove(dev.path)))
	}
	return dev, nil
}

// configure binds a free loop device to a file and returns the device's path.
func configure(file string, d export.Disk) (path string, err error) {
	config := unix.LoopConfig{Size: sectorSize, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_DIRECT_IO | unix.LO_FLAGS_PARTSCAN}}
	copy(config.Info.File_name[:unix.LO_NAME_SIZE-1], label+d.Name())
	mode := unix.O_RDWR
	if d.ReadOnly() {
		mode = unix.O_RDONLY
		config.Info.Flags |= unix.LO_FLAGS_READ_ONLY
	}
	// Not os.Open, which would have the runtime poll a file that this process serves.
	backing, err := unix.Open(file, mode|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer unix.Close(backing)
	config.Fd = uint32(backing)
	for range configureTries {
		err = control(controlDevice, unix.O_RDWR, func(fd int) error {
			n, err := unix.IoctlRetInt(fd, unix.LOOP_CTL_GET_FREE)
			path = fmt.Sprintf("/dev/loop%d", n)
			return err
		})
		if err == nil {
			err = control(path, unix.O_RDWR, func(fd int) error { return unix.IoctlLoopConfigure(fd, &config) })
		}
		if err == nil {
			return path, nil
		}
		if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOTTY) {
			return "", fmt.Errorf("LOOP_CONFIGURE, which needs Linux 5.8 or later: %w", err)
		}
		if !errors.Is(err, syscall.EBUSY) {
			break
		}
	}
	return "", err
}

// control opens a device node for the duration of an ioctl.
func control(path string, mode int, ioctl func(fd int) error) error {
	fd, err := unix.Open(path, mode|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	return ioctl(fd)
}

// Resume implements export.Driver. It always fails.
func (Driver) Resume(_ context.Context, _ export.Disk, path string) (export.Device, error) {
	return nil, &client.Error{Op: "resume " + path, Kind: client.ErrConflict,
		Message: "a loop device does not survive its daemon", Cause: errors.ErrUnsupported}
}

// Remove implements export.Driver. The kernel clears a device that is still open
// when it is last closed.
func (Driver) Remove(path string) error {
	err := control(path, unix.O_RDONLY, func(fd int) error {
		// The status of a device whose FUSE server is dead can't be read.
		info, err := unix.IoctlLoopGetStatus64(fd)
		if dead := err == syscall.ENOTCONN; !dead && (err != nil || !strings.HasPrefix(string(info.File_name[:]), label)) {
			return err
		}
		return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0)
	})
	if errors.Is(err, syscall.ENXIO) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return failure("remove "+path, err)
}

func failure(op string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return &client.Error{Op: op, Kind: client.ErrPermissionDenied, Cause: err, Hint: "run it as root; a container must be privileged"}
	}
	return &client.Error{Op: op, Kind: client.ErrUnavailable, Cause: err}
}
