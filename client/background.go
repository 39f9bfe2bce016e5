package client

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Commands that find their volume in the hands of a recovery or of a janitor.

const (
	// recoveryTimeout limits a command's wait for a recovery that runs elsewhere, and
	// recoveryPoll is how often it checks.
	recoveryTimeout = 2 * time.Minute
	recoveryPoll    = 250 * time.Millisecond
	// yieldTries limits how often a command takes its volume from a janitor: another one
	// may have started on it in the meantime.
	yieldTries = 5
)

// recovering reports whether a volume's lease is held for a recovery, which ends by itself.
func recovering(v *pb.Volume) bool {
	return v.HolderSession != 0 && (v.State == "recovering" || v.State == "undecided" || layout.IsRecovery(v.Holder))
}

// awaitRecovery waits, at most until a deadline, while a recovery holds a volume. It reports
// whether a command that was refused is worth a retry: a recovery has ended, or the volume
// has no holder.
func (c *Cell) awaitRecovery(ctx context.Context, n layout.VolumeName, deadline time.Time) (retry bool) {
	r, err := c.view(ctx, n)
	if err != nil || !recovering(r.Volume) {
		return err == nil && r.Volume.HolderSession == 0 && time.Now().Before(deadline)
	}
	defer c.session.BeginWait("recover volume "+n.String(), "the recovery by "+r.Volume.Holder+" is still running")()
	for time.Now().Before(deadline) {
		pause(ctx, recoveryPoll)
		now, err := call(ctx, c, "look the volume up", func(ctx context.Context, m pb.MetaClient) (*pb.GetVolumeReply, error) {
			return m.GetVolume(ctx, &pb.GetVolumeRequest{Id: r.Volume.Id})
		})
		if err != nil || !recovering(now.Volume) {
			return ctx.Err() == nil
		}
	}
	return false
}

// acquireAfterRecovery is acquire that waits for a recovery to end. Janitors, which name
// their volume by its id, do not wait.
func (c *Cell) acquireAfterRecovery(ctx context.Context, request *pb.AcquireLeaseRequest) (lease, *pb.AcquireLeaseReply, error) {
	n := layout.VolumeName{Tenant: request.Tenant, Volume: request.Name}
	for deadline := time.Now().Add(recoveryTimeout); ; {
		l, granted, err := c.acquire(ctx, request)
		if errs.KindOf(err) != errs.LeaseHeld || request.Name == "" || !c.awaitRecovery(ctx, n, deadline) {
			return l, granted, err
		}
	}
}

// yielded runs a command that needs a volume without a writer. It waits for a recovery, and
// takes the volume from a janitor that cleans it.
func (c *Cell) yielded(ctx context.Context, n layout.VolumeName, run func() error) error {
	for try, deadline := 1, time.Now().Add(recoveryTimeout); ; {
		err := run()
		switch {
		case errs.KindOf(err) != errs.LeaseHeld || ctx.Err() != nil:
			return err
		case c.awaitRecovery(ctx, n, deadline):
		case try == yieldTries || time.Now().After(deadline):
			return err
		default:
			// A takeover whose own recovery fails still leaves the volume without a holder.
			if errs.KindOf(c.takeFromJanitor(ctx, n)) == errs.LeaseHeld {
				return err
			}
			try++
		}
	}
}

// recovered runs a command that needs volumes recovered whose writers are gone. It recovers
// them, or waits for the recovery that is running.
func (c *Cell) recovered(ctx context.Context, volumes []layout.VolumeName, run func() error) error {
	deadline := time.Now().Add(recoveryTimeout)
	for try := 1; ; try++ {
		err := run()
		held := func(n layout.VolumeName) bool { return !c.awaitRecovery(ctx, n, deadline) }
		if errs.KindOf(err) == errs.LeaseHeld && try < recoverTries && !slices.ContainsFunc(volumes, held) {
			continue // a recovery answers no barrier
		}
		if errs.KindOf(err) != errs.Busy || try == recoverTries || ctx.Err() != nil {
			return err
		}
		for _, n := range volumes {
			c.awaitRecovery(ctx, n, deadline)
			if err := c.recoverOrphan(ctx, n); err != nil {
				return err
			}
		}
		pause(ctx, recoverPause)
	}
}

// recoverOrphan recovers a volume whose writer is gone.
func (c *Cell) recoverOrphan(ctx context.Context, n layout.VolumeName) error {
	r, err := c.view(ctx, n)
	if err != nil || r.Volume.HolderSession != 0 || !hasUnsealed(r) {
		return err
	}
	return c.recoverElsewhere(ctx, layout.VolumeID(r.Volume.Id))
}

// removable runs a removal like yielded. A volume with snapshots must be recovered before it
// is purged; any other Busy, such as that of a held tag, is returned at once.
func (c *Cell) removable(ctx context.Context, n layout.VolumeName, run func() error) error {
	err := c.yielded(ctx, n, run)
	if errs.KindOf(err) != errs.Busy {
		return err
	}
	if c.recoverOrphan(ctx, n) != nil {
		return err
	}
	return c.yielded(ctx, n, run)
}
