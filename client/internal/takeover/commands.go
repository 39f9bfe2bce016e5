package takeover

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// recoveryTimeout limits a command's wait for a recovery that runs elsewhere, and
	// pollInterval is how often it checks or retries.
	recoveryTimeout = 2 * time.Minute
	pollInterval    = 250 * time.Millisecond
	// evictTries limits how often a command takes its volume from a janitor: another janitor may have
	// started on the volume in the meantime.
	evictTries = 5
	// recoverTries limits the attempts of a command that needs recovered volumes.
	recoverTries = 20
)

// recovering reports whether a volume's lease is held for a recovery, which ends by itself.
func recovering(v *pb.Volume) bool {
	return v.HolderSession != 0 && (v.State == "recovering" || v.State == "undecided" || layout.IsRecovery(v.Holder))
}

// awaitRecovery waits, at most until a deadline, while a recovery holds a volume. It reports
// whether a command that was refused is worth a retry: a recovery has ended, or the volume
// has no holder.
func (m *Manager) awaitRecovery(ctx context.Context, n layout.VolumeName, deadline time.Time) (retry bool) {
	rt := m.Session.RT
	view, err := m.Catalog.View(ctx, n)
	if err != nil || !recovering(view.Volume) {
		return err == nil && view.Volume.HolderSession == 0 && rt.Now().Before(deadline)
	}
	defer m.Session.BeginWait("recover volume "+n.String(), "the recovery by "+view.Volume.Holder+" is still running")()
	for rt.Now().Before(deadline) && rt.Sleep(ctx, pollInterval) == nil {
		if v, err := m.Catalog.Volume(ctx, layout.VolumeID(view.Volume.Id)); err != nil || !recovering(v) {
			return ctx.Err() == nil
		}
	}
	return false
}

// WithoutWriter runs a command that needs a volume without a writer. It waits for a
// recovery, and takes the volume from a janitor that cleans it.
func (m *Manager) WithoutWriter(ctx context.Context, n layout.VolumeName, run func() error) error {
	for try, deadline := 1, m.Session.RT.Now().Add(recoveryTimeout); ; {
		err := run()
		switch {
		case errs.KindOf(err) != errs.LeaseHeld || ctx.Err() != nil:
			return err
		case m.awaitRecovery(ctx, n, deadline):
		case try == evictTries || m.Session.RT.Now().After(deadline):
			return err
		case errs.KindOf(m.evictJanitor(ctx, n)) == errs.LeaseHeld:
			return err
		default: // a takeover whose own recovery fails still leaves the volume without a holder
			try++
		}
	}
}

// evictJanitor ends a janitor's work on a volume. It fails with LeaseHeld if the holder is
// not a janitor.
func (m *Manager) evictJanitor(ctx context.Context, n layout.VolumeName) error {
	release, err := m.Reserve(n)
	if err != nil {
		return err
	}
	defer release()
	return m.Evict(ctx, n, false)
}

// WhenRecovered runs a command that cannot succeed while a volume has lost its writer and is not yet
// recovered. It recovers such volumes, or waits for the recovery that is running.
func (m *Manager) WhenRecovered(ctx context.Context, volumes []layout.VolumeName, run func() error) error {
	deadline := m.Session.RT.Now().Add(recoveryTimeout)
	held := func(n layout.VolumeName) bool { return !m.awaitRecovery(ctx, n, deadline) }
	for try := 1; ; try++ {
		err := run()
		if errs.KindOf(err) == errs.LeaseHeld && try < recoverTries && !slices.ContainsFunc(volumes, held) {
			continue // the lease belonged to a recovery, which does not answer barriers
		}
		if errs.KindOf(err) != errs.Busy || try == recoverTries || ctx.Err() != nil {
			return err
		}
		for _, n := range volumes {
			m.awaitRecovery(ctx, n, deadline)
			if err := m.recoverIfOrphaned(ctx, n); err != nil {
				return err
			}
		}
		_ = m.Session.RT.Sleep(ctx, pollInterval) // the command sees that ctx has ended
	}
}

func (m *Manager) recoverIfOrphaned(ctx context.Context, n layout.VolumeName) error {
	view, err := m.Catalog.View(ctx, n)
	if err != nil || !orphaned(view) {
		return err
	}
	return m.recoverOrphan(ctx, view)
}

// Remove runs the removal of a volume like WithoutWriter. A volume with snapshots must be
// recovered before it is purged; any other Busy, such as that of a held tag, is returned.
func (m *Manager) Remove(ctx context.Context, n layout.VolumeName, run func() error) error {
	err := m.WithoutWriter(ctx, n, run)
	if errs.KindOf(err) != errs.Busy || m.recoverIfOrphaned(ctx, n) != nil {
		return err
	}
	return m.WithoutWriter(ctx, n, run)
}

// Rollback runs the rollback of a volume. With force it evicts the volume's writer, but only if the
// writer's lease is all that prevents the rollback.
func (m *Manager) Rollback(ctx context.Context, op string, n layout.VolumeName, force bool, run func() error) error {
	attempt := func() error {
		return m.WhenRecovered(ctx, []layout.VolumeName{n}, func() error { return m.WithoutWriter(ctx, n, run) })
	}
	if err := attempt(); !force || errs.KindOf(err) != errs.LeaseHeld {
		return err
	}
	if err := m.Evict(ctx, n, true); err != nil {
		return errs.Wrap(err, "%s", op)
	}
	return attempt()
}
