package export

import (
	"context"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/internal/task"
)

const (
	// leaseWindow is how long a writable export may serve reads after it last confirmed its lease (E5 in
	// doc.go).
	leaseWindow = 15 * time.Second
	// renewAfter is how long after the last confirmation a read starts a new one in the background, so that
	// reads do not block on it, even during an election.
	renewAfter = 3 * time.Second
	// confirmTimeout bounds one attempt to confirm the lease.
	confirmTimeout = 5 * time.Second
)

// leaseConfirmation records when the export last knew that it held the lease. Chunk servers fence
// writes, but not reads of sealed segments, so only a completed write or a reply from the metadata service
// confirms the lease.
type leaseConfirmation struct {
	origin   time.Time
	at       atomic.Int64  // a time.Duration since origin
	renewing chan struct{} // a semaphore, held while a read queries the metadata service

	background context.Context // of the queries that no read waits for
	stop       func()          // ends background
}

func (p *leaseConfirmation) age() time.Duration {
	return task.Real.LeaseNow().Sub(p.origin) - time.Duration(p.at.Load())
}

// record notes that the lease was held at some moment from start on.
func (p *leaseConfirmation) record(start time.Time) {
	at := int64(start.Sub(p.origin))
	for old := p.at.Load(); old < at && !p.at.CompareAndSwap(old, at); {
		old = p.at.Load()
	}
}

// admitRead returns nil if the handle may serve a read.
func (v *Volume) admitRead(ctx context.Context, h *client.Volume) error {
	if v.opts.ReadOnly {
		return nil
	}
	switch age := v.confirmation.age(); {
	case age < renewAfter:
		return nil
	case age < leaseWindow:
		select {
		case v.confirmation.renewing <- struct{}{}:
			go v.renewConfirmation(v.confirmation.background, h) // if it fails, leaseWindow runs out
		default:
		}
		return nil
	}
	select {
	case v.confirmation.renewing <- struct{}{}:
		return v.renewConfirmation(ctx, h)
	case <-ctx.Done():
		return client.WrapError(ctx.Err(), "confirm the lease of %s", v.name)
	}
}

// renewConfirmation confirms the lease, unless it was confirmed recently, and releases v.confirmation.renewing.
func (v *Volume) renewConfirmation(ctx context.Context, h *client.Volume) error {
	defer func() { <-v.confirmation.renewing }()
	if v.confirmation.age() < renewAfter {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_, err := v.confirm(ctx, h)
	return client.WrapError(err, "confirm the lease of %s", v.name)
}

// confirm looks up a handle's volume, and records that the lease is still held. It returns
// client.ErrLeaseLost if the volume is gone or, for a writer, has a later epoch.
func (v *Volume) confirm(ctx context.Context, h *client.Volume) (client.VolumeInfo, error) {
	start, at := task.Real.LeaseNow(), h.Position()
	info, err := v.cell.VolumeByID(ctx, at.Volume)
	switch {
	case client.KindOf(err) == client.ErrNotFound || err == nil && info.State == "removed":
		return info, client.NewError(client.ErrLeaseLost, "", "the volume was removed or rolled back")
	case err != nil:
		return info, err
	case !v.opts.ReadOnly && info.Epoch > at.Epoch:
		return info, client.NewError(client.ErrLeaseLost, "", "the lease has expired or another writer has taken it")
	}
	v.confirmation.record(start)
	return info, nil
}
