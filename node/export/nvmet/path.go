package nvmet

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/node/export"
)

// State says whether a gateway serves a volume's I/O. It only moves forward.
type State string

// The states of a path.
const (
	Standby State = "standby" // waits for the lease
	Active  State = "active"
	Deposed State = "deposed" // has lost the volume, until the gateway is restarted
)

// withdrawAfter is how long requests wait for the lease to be confirmed. By then a standby may
// have taken over, so the initiators are made to reissue them.
const withdrawAfter = 3 * leaseWindow

// path is one volume at one gateway. lease.go decides its state; this file keeps the
// kernel in step with it.
type path struct {
	source
	identity
	cfg       Config
	cell      *client.Cell
	log       *slog.Logger
	gate      *gate
	port      port
	group     int // ANA group
	subsystem subsystem
	device    export.Device
	claim     *os.File   // keeps this machine from mounting the device
	sizes     chan int64 // new sizes for resize; capacity 1

	// The goroutine of run owns these fields. After it has ended, Close does.
	volume *export.Volume
	epoch  uint64

	mu         sync.Mutex // held across configfs calls, to keep them in order
	state      State
	published  bool // initiators may connect
	accessible bool // the ANA state in the kernel
	withdrawn  bool // connections were dropped since the lease was last confirmed
}

func newPath(cfg Config, cell *client.Cell, cellID string, s source, group int) *path {
	p := &path{source: s, identity: identify(cellID, s.name, s.id), cfg: cfg, cell: cell, log: cfg.Logger.With("volume", s.name),
		group: group, sizes: make(chan int64, 1), state: Standby}
	p.gate = newGate(s.name, s.size, p.shared(), p.depose)
	return p
}

// shared reports whether other gateways may take the volume's lease.
func (p *path) shared() bool { return p.cfg.MultipathID != 0 && !isSnapshot(p.name) }

// attach creates the block device and makes it the namespace.
func (p *path) attach(ctx context.Context, driver export.Driver) (err error) {
	p.gate.blank.Store(true)
	defer p.gate.blank.Store(false)
	if p.device, err = driver.Attach(ctx, p.gate); err != nil {
		return err
	}
	if err := p.subsystem.enable(p.device.Path()); err != nil {
		return err
	}
	if p.claim, err = os.OpenFile(p.device.Path(), os.O_RDONLY|unix.O_EXCL, 0); err != nil {
		return err
	}
	return p.port.setAccessible(p.group, false)
}

// publish lets initiators connect.
func (p *path) publish() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.published = true
	return p.syncLocked()
}

// sync brings the kernel up to date. If the guard process (see Guard) has dropped the connections because
// the gateway stalled, sync lets initiators connect again.
func (p *path) sync() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.syncLocked(); err != nil {
		p.log.Error("failed to update the NVMe target", "err", err)
	}
}

func (p *path) syncLocked() (err error) {
	if !p.published {
		return nil
	}
	sinceConfirmed := p.gate.sinceConfirmed()
	// A volume's only path stays accessible, so that its I/O fails and does not hang.
	accessible := !p.shared() || p.state == Active && sinceConfirmed < leaseWindow
	if accessible != p.accessible {
		if err := p.port.setAccessible(p.group, accessible); err != nil {
			return err
		}
		p.accessible = accessible
		if p.state == Active && !accessible {
			p.log.Warn("cannot confirm the lease; I/O waits for the metadata service")
		}
	}
	overdue := p.state == Active && sinceConfirmed > withdrawAfter
	if overdue && !p.withdrawn {
		if err := p.port.withdraw(p.subsystem); err != nil {
			return err
		}
		p.gate.abort()
	}
	p.withdrawn = overdue
	return p.port.publish(p.subsystem)
}

func (p *path) current() State {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state
}

// activate starts to serve I/O.
func (p *path) activate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = Active
	p.gate.open(p.volume)
}

// depose disables the path permanently (N2 in doc.go). A multipath gateway first drops its connections, so
// that initiators retry on another path instead of seeing errors (N3). Requests may fail once it has
// returned.
func (p *path) depose(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == Deposed {
		return
	}
	p.state = Deposed
	var err error
	if p.shared() && p.published {
		err = p.port.withdraw(p.subsystem)
	}
	p.gate.shut()
	p.log.Error("path is deposed; restart the gateway to export the volume again", "err", errors.Join(cause, err, p.syncLocked()))
}

// resize grows the device and the namespace until ctx ends. It has its own goroutine
// because the kernel waits for the requests in flight, which may wait for run.
func (p *path) resize(ctx context.Context) {
	for announced := p.size; ; {
		select {
		case <-ctx.Done():
			return
		case size := <-p.sizes:
			if size <= announced {
				continue
			}
			p.gate.size.Store(size)
			err := p.device.Resize(size)
			if err == nil {
				err = p.subsystem.announceSize()
			}
			if err == nil || errors.Is(err, errors.ErrUnsupported) {
				announced = size // other failures are retried
			}
			if err != nil {
				p.log.Error("failed to resize the namespace", "bytes", size, "err", err)
				continue
			}
			p.log.Info("namespace resized", "bytes", size)
		}
	}
}

// unpublish drops the connections and fails what is in flight.
func (p *path) unpublish() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.published {
		err = p.port.withdraw(p.subsystem)
	}
	p.published = false
	p.gate.shut()
	return err
}

// detach removes the subsystem and the device, after unpublish.
func (p *path) detach() (err error) {
	if p.subsystem.node != "" {
		err = p.subsystem.removeChildren("namespaces")
	}
	if p.claim != nil {
		p.claim.Close()
	}
	if p.device != nil {
		err = errors.Join(err, p.device.Close())
	}
	return err
}
