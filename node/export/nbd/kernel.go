package nbd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"strake/client"
	"strake/node/export"
)

const (
	// backendPrefix marks the kernel's nbd devices that are strake's.
	backendPrefix = "strake:"
	// resendAfter, in milliseconds, is how often the kernel checks a request that has no reply. That check
	// is also when it resends the requests of a connection that was replaced.
	resendAfter = "3000"
	// largestRequest, in KiB, replaces the kernel's default of 128.
	largestRequest = "1024"
	// reconnectCheck is how long Resume watches whether the kernel keeps a new connection.
	reconnectCheck = 100 * time.Millisecond
	reconnectTries = 50
)

// Driver attaches disks as /dev/nbdN. It configures the kernel through netlink and serves
// it over a socket pair.
//
// A device has one connection and no request timeout. With more, or with a timeout, the
// kernel would drop a connection whose requests wait for servers. When the daemon dies,
// the kernel holds requests until Resume gives it a new connection.
type Driver struct{}

var _ export.Driver = Driver{}

// Name implements export.Driver.
func (Driver) Name() string { return "nbd" }

// Available implements export.Driver. It loads the kernel module if needed.
func (Driver) Available() error {
	if _, err := os.Stat("/sys/module/nbd"); err != nil {
		_ = exec.Command("modprobe", "-q", "nbd").Run() // dialKernel reports a module that is still missing
	}
	k, err := dialKernel()
	if err != nil {
		return client.NewError(client.ErrUnavailable, "use the nbd driver", "the kernel has no nbd module loaded").
			WithHint("run `modprobe nbd`, or use --driver loop")
	}
	return k.Close()
}

// Attach implements export.Driver.
func (Driver) Attach(ctx context.Context, d export.Disk) (export.Device, error) {
	dev, err := start(d, func(socket int) (uint32, error) { return connectDevice(d, socket) })
	if err != nil {
		return nil, err
	}
	// Without its label, the device of a dead daemon could be neither resumed nor removed.
	if _, labeled := ownDevice(dev.Path()); !labeled {
		return nil, errors.Join(client.NewError(client.ErrVersion, "create an nbd device", "the kernel does not show who owns %s", dev.Path()).
			WithHint("use Linux 5.14 or later with /sys mounted, or choose another --driver"), dev.Close())
	}
	keep := context.AfterFunc(ctx, func() { _ = dev.Close() }) // ends a scan that waits for servers
	scanPartitions(dev.Path())
	if !keep() {
		<-dev.Done()
		return nil, client.WrapError(ctx.Err(), "create an nbd device")
	}
	return dev, nil
}

// scanPartitions has the kernel read the partition table, which it otherwise does at the
// next open. If the daemon were dead by then, that open would hang and block all others,
// including those of a detach or resume.
func scanPartitions(path string) {
	if f, err := os.Open(path); err == nil {
		f.Close()
	}
}

// Resume implements export.Driver.
func (Driver) Resume(_ context.Context, d export.Disk, path string) (export.Device, error) {
	index, ok := ownDevice(path)
	if !ok {
		return nil, client.NewError(client.ErrNotFound, "resume "+path, "the device is gone")
	}
	// The kernel silently closes the new socket until it has noticed that the old one is dead.
	for range reconnectTries {
		dev, err := start(d, func(socket int) (uint32, error) { return index, reconnectDevice(index, d, socket) })
		if err != nil {
			return nil, err
		}
		select {
		case <-time.After(reconnectCheck):
			return dev, nil
		case <-dev.Done():
			time.Sleep(reconnectCheck)
		}
	}
	return nil, client.NewError(client.ErrBusy, "resume "+path, "the kernel still has a live connection for it")
}

// Remove implements export.Driver.
func (Driver) Remove(path string) error {
	if index, ok := ownDevice(path); ok {
		return disconnectDevice(index)
	}
	return nil
}

// ownDevice returns the index of the device at path, if strake has configured it.
func ownDevice(path string) (index uint32, ok bool) {
	if _, err := fmt.Sscanf(path, "/dev/nbd%d", &index); err != nil {
		return 0, false
	}
	backend, err := os.ReadFile(fmt.Sprintf("/sys/block/nbd%d/backend", index))
	return index, err == nil && strings.HasPrefix(string(backend), backendPrefix)
}

// start serves one end of a socket pair and has configure give the other to the kernel.
// Serving begins first, because the kernel may read the partition table at once.
func start(d export.Disk, configure func(socket int) (uint32, error)) (export.Device, error) {
	conn, theirs, err := socketPair()
	if err != nil {
		return nil, client.WrapError(err, "create a socket pair")
	}
	defer syscall.Close(theirs)
	ctx, stop := context.WithCancel(context.Background())
	dev := &device{disk: d, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(dev.done)
		defer conn.Close()
		_ = NewServer(nil, nil).transmit(ctx, conn, agreement{disk: d}) // any end means that the kernel has disconnected
	}()
	if dev.index, err = configure(theirs); err != nil {
		stop()
		<-dev.done
		return nil, err
	}
	for name, value := range map[string]string{"io_timeout": resendAfter, "max_sectors_kb": largestRequest} {
		// The device works with the defaults too, so a read-only /sys is not an error.
		_ = os.WriteFile(fmt.Sprintf("/sys/block/nbd%d/queue/%s", dev.index, name), []byte(value), 0)
	}
	return dev, nil
}

func socketPair() (ours net.Conn, theirs int, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, 0, err
	}
	f := os.NewFile(uintptr(fds[0]), "nbd")
	defer f.Close()
	if ours, err = net.FileConn(f); err != nil {
		return nil, 0, errors.Join(err, syscall.Close(fds[1]))
	}
	return ours, fds[1], nil
}

// device is a /dev/nbdN that this process serves.
type device struct {
	disk  export.Disk
	index uint32
	stop  context.CancelFunc
	done  chan struct{}
}

func (d *device) Path() string          { return fmt.Sprintf("/dev/nbd%d", d.index) }
func (d *device) Done() <-chan struct{} { return d.done }

func (d *device) Resize(size int64) error {
	err := resizeDevice(d.index, d.disk, size)
	if err == nil {
		scanPartitions(d.Path())
	}
	return err
}

func (d *device) Close() (err error) {
	select {
	case <-d.done: // disconnected from outside; the index may already be another device's
	default:
		err = disconnectDevice(d.index)
	}
	d.stop()
	<-d.done
	return err
}
