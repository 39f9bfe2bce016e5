package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/retention"
)

// This file decides what a policy removes, for both its jobs and its previews.

// reportTimeout bounds the report of a removal, which is made even if the job has been canceled.
const reportTimeout = 30 * time.Second

func ruleOf(p client.Policy) retention.Rule {
	return retention.Rule{Store: p.URL + p.Endpoint, Snapshots: p.Keep, Archives: p.KeepArchives,
		Calendar: retention.Calendar{p.KeepHourly, p.KeepDaily, p.KeepWeekly, p.KeepMonthly, p.KeepYearly}}
}

// keptUpTo returns the ID of the newest snapshot that a policy must spare. It must also spare all older
// snapshots, and their archives.
func keptUpTo(p client.Policy) uint64 {
	if p.History == nil {
		return 0
	}
	return p.History.KeptUpTo
}

// policySnapshots lists the snapshots of a volume that policies have taken, oldest first. A policy that the
// caller has built has no history, and then the snapshots are identified by their names.
func policySnapshots(ctx context.Context, cell *client.Cell, p client.Policy, volume client.VolumeInfo) ([]client.SnapshotInfo, error) {
	if p.Every == 0 {
		return nil, nil
	}
	list, err := scheduledSnapshots(ctx, cell, p.Volume)
	return slices.DeleteFunc(list, func(s client.SnapshotInfo) bool {
		if p.History == nil {
			return isRestored(s, volume, p.Every)
		}
		return !slices.Contains(p.History.Snapshots, s.ID)
	}), err
}

// scheduledSnapshots lists the snapshots that are named like those of a policy, oldest first.
func scheduledSnapshots(ctx context.Context, cell *client.Cell, volume string) ([]client.SnapshotInfo, error) {
	list, err := prefix.Snapshots(ctx, cell, volume, false)
	return slices.DeleteFunc(list, func(s client.SnapshotInfo) bool { return !isScheduled(s.Name, s.Kind) }), err
}

func isScheduled(name, kind string) bool {
	n, err := layout.ParseVolumeName(name)
	return err == nil && kind == format.KindSnapshot && layout.IsScheduledSnapshot(n.Snapshot)
}

// isRestored reports whether a snapshot came from an archive: it does not belong to the volume's current
// branch, and appeared after the period that it is named for.
func isRestored(s client.SnapshotInfo, volume client.VolumeInfo, every time.Duration) bool {
	_, name, _ := strings.Cut(s.Name, "@")
	return s.VolumeID != volume.ID && name <= layout.ScheduledSnapshot(s.CreatedAt.Add(-every))
}

// expiredSnapshots returns the snapshots that a policy will no longer keep after it has taken the given
// number of additional ones.
func expiredSnapshots(p client.Policy, snapshots []client.SnapshotInfo, more int) []client.SnapshotInfo {
	counted := slices.DeleteFunc(slices.Clone(snapshots), func(s client.SnapshotInfo) bool { return s.ID <= keptUpTo(p) })
	return counted[:min(max(len(counted)+more-p.Keep, 0), len(counted))]
}

func hasSnapshot(list []client.SnapshotInfo, id uint64) bool {
	return slices.ContainsFunc(list, func(s client.SnapshotInfo) bool { return s.ID == id })
}

// policyArchives returns the archives that a volume's retention counts.
func policyArchives(p client.Policy, list []Info, cell string, volume client.VolumeInfo) []Info {
	return slices.DeleteFunc(archivesOf(list, cell, volume), func(a Info) bool { return !a.isFromSchedule(p) || a.origin.Snapshot <= keptUpTo(p) })
}

// isFromSchedule reports whether a policy has made the archive of a snapshot that a policy took. Manifests
// from releases before 0.4.0 do not record this. Such an archive qualifies if its snapshot is on the
// schedule of the policy in its manifest, or on p's schedule if the manifest has no policy.
func (a Info) isFromSchedule(p client.Policy) bool {
	if a.Kind != format.KindSnapshot || a.manual || a.policy != "" {
		return a.Kind == format.KindSnapshot && !a.manual
	}
	recorded := append(settings.Decode([]byte(a.settings)).Policies, p)[0]
	_, ok := retention.OnSchedule(a.summary.WithoutID(), a.TakenAt, recorded.Every)
	return ok
}

// archivesOf returns the archives in list that belong to volume. It leaves out those of other volumes that
// had the name, in this cell or another. A rollback changes a volume's ID, so it follows the IDs back from
// the newest archive.
func archivesOf(list []Info, cell string, volume client.VolumeInfo) (own []Info) {
	ids := map[uint64]bool{}
	for _, id := range prefix.IDsOf(volume) {
		ids[id] = true
	}
	for _, a := range slices.Backward(list) {
		if o := a.origin; o.Cell == cell && (ids[o.Volume] || ids[o.Oldest] || ids[o.Family]) {
			ids[o.Volume], ids[cmp.Or(o.Oldest, o.Volume)], own = true, true, append(own, a)
		}
	}
	slices.Reverse(own)
	return own
}

// expiredArchives is like expiredOf, but omits the archives of snapshots that are kept, because those would
// be archived again.
func expiredArchives(p client.Policy, list []Info, kept []client.SnapshotInfo) []Info {
	return slices.DeleteFunc(expiredOf(list, p), func(a Info) bool { return hasSnapshot(kept, a.origin.Snapshot) })
}

// expiredOf returns the archives that a policy does not keep. Both lists are oldest first.
func expiredOf(list []Info, p client.Policy) []Info {
	return retention.Expired(ruleOf(p), list, func(a Info) (time.Time, bool) { return a.TakenAt, a.Damaged })
}

var errPolicyChanged = errors.New("the policy has changed")

// checkInForce fails with errPolicyChanged if the policy's retention has changed since the job began, which
// may be hours ago.
func checkInForce(ctx context.Context, cell *client.Cell, p client.Policy) error {
	if p.History == nil {
		return nil
	}
	now, err := cell.Policy(ctx, p.Volume)
	if errors.Is(err, errs.NotFound) || err == nil && (ruleOf(now) != ruleOf(p) || keptUpTo(now) != keptUpTo(p)) {
		return errPolicyChanged
	}
	return err
}

// unlessChanged drops errPolicyChanged, because the leader starts a job for the new policy.
func unlessChanged(err error) error {
	if err == errPolicyChanged {
		return nil
	}
	return err
}

// applyRetention removes the archives that have expired under a policy.
func (s *Store) applyRetention(ctx context.Context, cell *client.Cell, p client.Policy, expired []Info) error {
	reason := "the policy of " + cmp.Or(p.From, p.Volume) + " no longer keeps it"
	return unlessChanged(s.removeExpired(ctx, cell, expired, reason, func() error { return checkInForce(ctx, cell, p) }))
}

// removeExpired removes archives for as long as check passes, and reports each to the cell. It leaves those that an evicted tag needs.
func (s *Store) removeExpired(ctx context.Context, cell *client.Cell, list []Info, reason string, check func() error) (err error) {
	for _, old := range list {
		if err := check(); err != nil {
			return err
		}
		switch _, failure := s.remove(ctx, old.stored, InCell(cell), func() error { return reportRemoval(ctx, cell, old.Name, reason) }); {
		case repo.IsUnreadable(failure) || errors.Is(failure, crypt.ErrNoKey): // another archive blocks the sweep, and may be removed next
			err = failure
		case failure == nil:
			err = nil
		case !errors.Is(failure, errs.Busy) && !errors.Is(failure, errNoArchive):
			return failure
		}
	}
	return err
}

func reportRemoval(ctx context.Context, cell *client.Cell, name, reason string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	return cell.ReportArchiveRemoval(ctx, name, reason)
}
