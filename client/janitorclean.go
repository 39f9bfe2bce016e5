package client

import (
	"context"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// CleanVolume cleans or flattens a volume that has no writer, in the background class. A
// client that opens the volume preempts it. Errors: ErrLeaseHeld (the volume has a
// writer), ErrLeaseLost or ErrStaleEpoch (preempted), ErrNotFound, ErrNoSpace.
func (j *Janitor) CleanVolume(ctx context.Context, id layout.VolumeID, reason string) (moved, garbage uint64, err error) {
	cfg := j.configAs("cleaning")
	cfg.janitor = true
	cell, err := Dial(ctx, cfg)
	if err != nil {
		return 0, 0, err
	}
	defer cell.Close()
	j.config().withDefaults().Logger.Info("cleaning volume", "volume", id, "reason", reason)
	r, err := cell.cleanVolume(ctx, id)
	return uint64(r.Moved), uint64(r.Garbage), err
}

func (c *Cell) cleanVolume(ctx context.Context, id layout.VolumeID) (r CleanReport, err error) {
	v, err := c.openLeased(ctx, &pb.AcquireLeaseRequest{Volume: uint64(id)}, layout.ClassBackground)
	if err != nil {
		return r, errs.Wrap(err, "open volume %d", id)
	}
	defer func() { // its lease must not hang until the session is over
		bound := closeTimeout
		if ctx.Err() != nil { // the server stops, maybe since its cell is gone
			bound = session.CleanupTimeout
		}
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), bound)
		defer cancel()
		if e := v.CloseContext(end); err == nil {
			err = e
		}
	}()
	r, err = v.w.clean.clean(ctx, false)
	return r, errs.Wrap(err, "clean %s", v.name)
}

// takeFromJanitor ends a janitor's work on a volume. Error: ErrLeaseHeld when it is
// no janitor who has it.
func (c *Cell) takeFromJanitor(ctx context.Context, n layout.VolumeName) error {
	if err := c.enter("take the volume over", n.String(), false); err != nil {
		return err
	}
	defer c.leave(n.String())
	return c.shutOut(ctx, n, false)
}
