package attach

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/node/export"
)

const (
	// watchEvery is how often the daemon looks for a new size, and for a device that
	// has become unused after a request to stop.
	watchEvery = time.Second
	// stopTimeout bounds the wait for servers after a request to stop or a forced detach.
	stopTimeout = 5 * time.Second
)

// ErrPaused is what Run returns when it leaves a device in use to the next daemon.
// The process must then exit without closing its cell, which would fail requests.
var ErrPaused = errors.New("the device is in use and was left paused")

// Daemon serves one device.
type Daemon struct {
	host     Host
	cell     *client.Cell
	dir      stateDir
	lock     *os.File
	position *positionFile
	control  *net.UnixListener
	volume   *export.Volume
	device   export.Device

	stale atomic.Bool // the snapshot was removed or replaced

	mu   sync.Mutex
	info Attachment // guarded by mu once Run has begun

	removal   sync.Once
	detached  chan struct{} // closed when the device is removed and the volume is closed
	detachErr error         // set before detached is closed
}

// Attachment describes the device.
func (d *Daemon) Attachment() Attachment {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.info
}

// Run serves the device until it is detached or ctx ends. When ctx ends, an unused
// device is detached. One that is in use is left to the next daemon (ErrPaused) or, if
// its driver can't do that, served until it is unused.
func (d *Daemon) Run(ctx context.Context) error {
	runCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	tasks.Go(func() { d.serveControl(runCtx) })
	tasks.Go(func() { d.watch(runCtx) })
	tasks.Go(func() { d.report(runCtx) })
	var err error
	select {
	case <-d.detached:
	case <-d.device.Done():
		d.remove(runCtx)
	case <-ctx.Done():
		err = d.stop(runCtx)
	}
	end()
	if err != nil {
		return err // requests still run and record their positions
	}
	tasks.Wait()
	d.release()
	return d.detachErr
}

func (d *Daemon) stop(ctx context.Context) error {
	for warned := false; ; warned = true {
		busy := checkUnused(d.device.Path())
		if busy == nil {
			d.remove(ctx)
			return nil
		}
		if resumable(d.Attachment().Driver) {
			ctx, cancel := context.WithTimeout(ctx, stopTimeout)
			defer cancel()
			_ = d.volume.Flush(ctx) // a precaution: the next daemon checks that no write is lost
			return ErrPaused
		}
		if !warned {
			d.host.Logger.Warn("stopping when the device is no longer in use", "err", busy)
		}
		select {
		case <-d.detached:
			return nil
		case <-time.After(watchEvery):
		}
	}
}

func (d *Daemon) update(change func(*Attachment)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.info.Removed {
		return
	}
	old := d.info
	change(&d.info)
	if old.State == Failed {
		d.info.Problem = old.Problem // a resize may end after the failure
	}
	if err := d.dir.save(d.info); err != nil {
		d.host.Logger.Warn("saving the attachment's state failed", "err", err)
	}
}

// detach removes the device on request. Unless forced, it first makes sure that
// nothing uses the device and that every write is durable.
func (d *Daemon) detach(ctx context.Context, force bool) error {
	if !force {
		if err := checkUnused(d.device.Path()); err != nil {
			return err
		}
		if err := d.volume.Flush(ctx); err != nil && d.volume.Err() == nil {
			return err
		}
	}
	d.remove(context.WithoutCancel(ctx))
	return d.detachErr
}

// remove deletes the device and the attachment's state, and closes the volume.
// Further calls wait for the first.
func (d *Daemon) remove(ctx context.Context) {
	d.removal.Do(func() {
		defer close(d.detached)
		d.update(func(a *Attachment) { a.Removed = true })
		info := d.Attachment()
		err := errors.Join(d.host.unlink(info), d.device.Close())
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		flushErr := d.volume.Flush(ctx)
		if closeErr := d.volume.Close(ctx); closeErr != nil && flushErr == nil {
			d.host.Logger.Warn("the lease was not released and will expire", "err", closeErr)
		}
		if info.State == Failed {
			flushErr = nil // Detach reports the problem
		}
		d.detachErr = errors.Join(err, client.WrapError(flushErr, "the device is removed, but its last writes may be lost"), d.dir.remove())
	})
}

// release frees the resources that Start acquired.
func (d *Daemon) release() {
	if d.control != nil {
		d.control.Close()
	}
	if d.position != nil {
		d.position.close()
	}
	d.lock.Close()
}
