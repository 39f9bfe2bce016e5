package nvmet

import (
	"cmp"
	"context"
	"errors"
	"time"

	"strake/client"
	"strake/internal/task"
	"strake/node/export"
)

const (
	pollEvery = time.Second
	// handover is how long a gateway that has taken the lease waits before it serves I/O. It is
	// leaseWindow, with a margin for clocks that run at different rates.
	handover = leaseWindow + leaseWindow/8
	// closeTimeout bounds the release of a lease. No write depends on it, because every acknowledged write
	// is already durable (N1 in doc.go).
	closeTimeout = 10 * time.Second
)

// start opens the volume, or leaves a multipath gateway as a standby.
func (p *path) start(ctx context.Context) error {
	err := export.OutlastLease(ctx, p.log, func() error {
		err := p.acquire(ctx, p.cfg.Force)
		if p.shared() && errors.Is(err, client.ErrLeaseHeld) {
			return nil
		}
		return err
	})
	if errors.Is(err, client.ErrLeaseHeld) {
		return &client.Error{Kind: client.ErrLeaseHeld, Cause: err,
			Hint: "stop that writer, or take the volume over with --force; for a standby, give each gateway its own --multipath-id"}
	}
	return err
}

// acquire opens the volume and activates the path.
func (p *path) acquire(ctx context.Context, force bool) error {
	v, err := export.Open(ctx, p.cell, p.name, export.Options{
		Force: force, WriteThrough: true, Reconnect: !p.shared(), Class: p.cfg.Class, IOTimeout: p.cfg.IOTimeout, Logger: p.cfg.Logger,
		WaitForSpace: p.cfg.OnFull != "fail",
	})
	if err != nil {
		return err
	}
	at := v.Position()
	p.volume, p.epoch = v, at.Epoch
	if !isSnapshot(p.name) && (at.Volume != p.id || v.Size() < p.gate.Size()) {
		return errors.Join(errReplaced(), p.release())
	}
	if isSnapshot(p.name) { // the namespace's UUID was derived before the snapshot was opened
		if now, err := lookUp(ctx, p.cell, p.name); err != nil || now.id != p.id {
			return errors.Join(cmp.Or(err, errReplaced()), p.release())
		}
	}
	if p.shared() && p.epoch > 1 && task.Real.Sleep(ctx, handover) != nil { // the previous holder may still serve reads (N4 in doc.go)
		return ctx.Err()
	}
	p.activate()
	return nil
}

func errReplaced() error {
	return client.NewError(client.ErrConflict, "", "the volume was removed, rolled back or shrunk")
}

// run follows the volume's lease and size until ctx ends.
func (p *path) run(ctx context.Context) {
	for polls := 0; task.Real.Sleep(ctx, pollEvery) == nil; polls++ {
		if isSnapshot(p.name) || p.current() == Deposed {
			p.releaseDeposed()
		} else {
			p.poll(ctx, polls)
		}
		p.sync()
	}
}

func (p *path) releaseDeposed() {
	if p.current() == Deposed {
		_ = p.release() // depose has logged the reason
	}
}

func (p *path) poll(ctx context.Context, polls int) {
	info, err := p.confirm(ctx)
	switch {
	case err != nil: // the next poll tries again, and sync handles a long outage
	// A chunk server's background job yields the lease to any writer, so a standby periodically tries to
	// take over even if the lease has a holder.
	case p.current() == Standby && (info.Holder == "" || polls%5 == 0):
		p.takeOver(ctx)
	case info.Size > p.gate.Size() && p.volume != nil:
		err = p.refresh(ctx)
	}
	if err == nil && (p.volume == nil || p.volume.Size() >= info.Size) {
		select {
		case p.sizes <- info.Size:
		default:
		}
	}
}

// confirm looks the volume up, and either confirms the lease or deposes (permanently disables) the path.
func (p *path) confirm(ctx context.Context) (client.VolumeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseWindow)
	defer cancel()
	start, active := task.Real.LeaseNow(), p.current() == Active
	info, err := p.cell.VolumeByID(ctx, p.id)
	switch {
	case errors.Is(err, client.ErrNotFound) || err == nil && (info.State == "removed" || info.Size < p.gate.Size()):
		err = errReplaced()
	case err != nil || !active || !p.shared():
		return info, err
	case info.Epoch != p.epoch || info.Holder == "":
		err = client.NewError(client.ErrLeaseLost, "", "the lease has expired or another writer has taken it")
	default:
		p.gate.confirmLease(start)
		return info, nil
	}
	p.depose(err)
	return info, err
}

func (p *path) takeOver(ctx context.Context) {
	switch err := p.acquire(ctx, false); {
	case err == nil:
		_, _ = p.confirm(ctx) // on failure, the next poll tries again
		p.log.Info("path is active", "epoch", p.epoch)
	case errors.Is(err, client.ErrConflict):
		p.depose(err)
	case !errors.Is(err, client.ErrLeaseHeld) && ctx.Err() == nil:
		p.log.Warn("failed to take the volume over; retrying", "err", err)
	}
}

func (p *path) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaseWindow)
	defer cancel()
	return p.volume.Refresh(ctx)
}

// release closes the volume, if it is open.
func (p *path) release() error {
	v := p.volume
	p.volume = nil
	if v == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return v.Close(ctx)
}
