package ublk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/node/export"
)

// requestTimeout is the block layer's timeout for a request, in milliseconds. It has no
// effect while the server lives. If the server dies with every tag of a queue in flight,
// kernels before 6.15 notice that only when a request times out.
const requestTimeout = "2000"

// device is a ublk device that this process serves.
type device struct {
	info   deviceInfo
	cancel context.CancelFunc // fails the requests in flight
	done   chan struct{}      // closed when all queues have ended
	failed error              // why queues ended early; set before done is closed

	closing  sync.Once
	closeErr error
}

// startQueues opens the character device and returns when every queue waits for
// requests. If it returns a device with an error, the caller must close it.
func startQueues(ctx context.Context, disk export.Disk, info deviceInfo) (*device, error) {
	path := fmt.Sprintf("/dev/ublkc%d", info.id)
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d := &device{info: info, cancel: cancel, done: make(chan struct{})}
	ready, ended := make(chan error, info.queues), make(chan error, info.queues)
	for id := range info.queues {
		go func() { ended <- newQueue(disk, info, id, fd).run(ctx, ready) }()
	}
	go d.watch(ended, fd)
	for range info.queues {
		if e := <-ready; e != nil {
			err = e
		}
	}
	return d, err
}

// watch waits for the queues. If one fails it stops the device, because that queue's
// requests would hang.
func (d *device) watch(ended <-chan error, fd int) {
	for range d.info.queues {
		if err := <-ended; err != nil && d.failed == nil {
			d.failed = err
			_ = d.stop() // Close repeats this and reports the error
		}
	}
	unix.Close(fd)
	close(d.done)
}

// start makes the device live with cmdStart or cmdEndRecovery. The kernel reads the
// partition table before it replies, so ctx ends the wait by failing those reads.
func (d *device) start(ctx context.Context, op uint32) error {
	stop := context.AfterFunc(ctx, d.cancel)
	err := control(op, d.info.id, uint64(os.Getpid()))
	if !stop() {
		return ctx.Err()
	}
	if err == nil {
		// Without sysfs, recovery still works, after the default timeout of 30 s.
		_ = os.WriteFile(fmt.Sprintf("/sys/block/ublkb%d/queue/io_timeout", d.info.id), []byte(requestTimeout), 0)
	}
	return err
}

func (d *device) stop() error {
	d.cancel()
	if err := control(cmdStop, d.info.id, 0); !gone(err) {
		return err
	}
	return nil
}

// Path implements export.Device.
func (d *device) Path() string { return fmt.Sprintf("%s%d", pathPrefix, d.info.id) }

// Done implements export.Device.
func (d *device) Done() <-chan struct{} { return d.done }

// Resize implements export.Device. Before Linux 6.16 its error is errors.ErrUnsupported.
func (d *device) Resize(size int64) error {
	op := "resize " + d.Path()
	if d.info.features&featureUpdateSize == 0 {
		return &client.Error{Op: op, Kind: client.ErrVersion, Message: "ublk needs Linux 6.16 or later to resize a device", Cause: errors.ErrUnsupported,
			Hint: "detach the volume and attach it again; with --driver nbd, a device can be resized while it is in use"}
	}
	return failure(op, control(cmdUpdateSize, d.info.id, uint64(size)>>sectorShift))
}

// Close implements export.Device.
func (d *device) Close() error {
	d.closing.Do(func() { d.closeErr = failure("remove "+d.Path(), d.close()) })
	return d.closeErr
}

func (d *device) close() error {
	if !d.exists() {
		d.cancel()
		<-d.done
		return d.failed
	}
	if err := d.stop(); err != nil {
		return err
	}
	<-d.done
	return errors.Join(d.failed, remove(d.info.id))
}

// exists reports whether the device number still belongs to this device. After a
// deletion from outside, the kernel may have given it to another one.
func (d *device) exists() bool {
	var now deviceInfo
	err := exchange(cmdGetInfo, d.info.id, &now)
	return !gone(err) && (err != nil || now.label == d.info.label)
}
