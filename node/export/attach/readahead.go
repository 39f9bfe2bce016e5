package attach

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"

	"strake/node/export"
)

// readAheadSectors is the least read-ahead of an attached device: 1 MiB. With the kernel's 128 KiB, a mapped file waits
// for a round trip to the servers that often. With more, each first fault in a file that is read at random costs more.
const readAheadSectors = 2048

// readAheadDevice is a device whose read-ahead was raised. Loop and NBD devices keep that setting for their next user,
// so Close puts the former one back.
type readAheadDevice struct {
	export.Device
	formerSectors int
}

// raiseReadAhead raises the read-ahead of the daemon's device. The device works without that, so a failure is only logged.
func (d *Daemon) raiseReadAhead() {
	former, err := swapReadAhead(d.device.Path(), func(sectors int) int { return max(sectors, readAheadSectors) })
	if err != nil {
		d.host.Logger.Warn("the device keeps the kernel's read-ahead, so mapped files load slowly", "err", err)
		return
	}
	d.device = readAheadDevice{d.device, former}
}

// Close implements export.Device.
func (d readAheadDevice) Close() error {
	select {
	case <-d.Done(): // It was removed from outside, and the path may already be another device's.
	default:
		_, _ = swapReadAhead(d.Path(), func(int) int { return d.formerSectors }) // The device must go in any case.
	}
	return d.Device.Close()
}

// swapReadAhead replaces a device's read-ahead, and returns the former one. Both are in sectors. The ioctl also works in
// a container whose /sys is read-only.
func swapReadAhead(path string, change func(sectors int) int) (former int, err error) {
	// Not os.Open, which would have the runtime poll a device that this process serves.
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	former, err = unix.IoctlGetInt(fd, unix.BLKRAGET)
	if err == nil {
		err = unix.IoctlSetInt(fd, unix.BLKRASET, change(former))
	}
	if err = errors.Join(err, unix.Close(fd)); err != nil {
		return 0, &fs.PathError{Op: "set the read-ahead of", Path: path, Err: err}
	}
	return former, nil
}
