package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// PolicyEffect is what a new policy would delete, and the current one would keep.
type PolicyEffect struct {
	Snapshots int
	Archives  int // -1: the store could not be listed, and it may have some
	// StoreError is why the cell could not list the store.
	StoreError error
}

// PreviewPolicy reports what Cell.SetPolicy would cause, and changes nothing.
//
// Errors: ErrConflict (the store belongs to another cell), and those of Cell.SetPolicy.
func PreviewPolicy(ctx context.Context, cell *client.Cell, p client.Policy) (PolicyEffect, error) {
	store, err := cell.InspectPolicy(ctx, p)
	if errors.Is(store.Err, errs.Conflict) {
		err = store.Err
	}
	if err == nil && (p.Checkpoints || layout.IsPattern(p.Volume)) {
		return previewPattern(ctx, cell, p, store)
	}
	if err != nil || p.Every <= 0 || p.Keep <= 0 {
		return PolicyEffect{StoreError: store.Err}, err
	}
	old, err := cell.Policy(ctx, p.Volume)
	if err != nil && !errors.Is(err, errs.NotFound) {
		return PolicyEffect{}, err
	}
	volume, err := cell.Volume(ctx, p.Volume)
	if err != nil {
		return PolicyEffect{}, err
	}
	snapshots, err := scheduledSnapshots(ctx, cell, p.Volume)
	snapshots = slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return isRestored(s, volume, p.Every) })
	e := effectOf(old, p, snapshots, store, time.Now())
	// Under a longer period, a restored snapshot can count as one of the schedule, and then expires.
	exposed := slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return old.Every == 0 || !isRestored(s, volume, old.Every) })
	e.Snapshots = max(e.Snapshots, len(exposed))
	return e, err
}

// effectOf compares a schedule p with the current policy, which is zero if there is none.
func effectOf(old, p client.Policy, snapshots []client.SnapshotInfo, store client.PolicyStore, now time.Time) PolicyEffect {
	e := PolicyEffect{StoreError: store.Err}
	due := 0 // the snapshot that a new period brings at once
	name := "@" + layout.ScheduledSnapshot(now.Truncate(p.Every))
	if !slices.ContainsFunc(snapshots, func(s client.SnapshotInfo) bool { return strings.HasSuffix(s.Name, name) }) {
		due = 1
	}
	expired := snapshots[:max(len(snapshots)+due-p.Keep, 0)]
	if old.Every == 0 || p.Keep < old.Keep {
		e.Snapshots = len(expired)
	} else if old.URL != "" && p.URL == "" { // the current policy keeps them until they are archived
		e.Snapshots = takenAfter(expired, old.ArchivedAt)
	}
	keep, sameStore := max(p.Keep, p.KeepArchives), old.Every > 0 && old.URL == p.URL
	switch {
	case p.URL == "" || sameStore && keepsAsMuch(p, old):
	case store.Err == nil && hasCalendar(p):
		e.Archives = store.Expired
	case store.Err == nil:
		e.Archives = min(max(store.Archives+takenAfter(snapshots, store.ArchivedAt)+due-keep, 0), store.Archives)
	case len(snapshots) > 0 || !old.ArchivedAt.IsZero(): // a policy has run before
		e.Archives = -1
	}
	return e
}

// previewPattern adds up the effects on the checkpoints, and on the volumes that a policy has run on.
func previewPattern(ctx context.Context, cell *client.Cell, p client.Policy, store client.PolicyStore) (PolicyEffect, error) {
	total := PolicyEffect{StoreError: store.Err}
	pattern, err := layout.ParsePattern(p.Volume)
	if err != nil {
		return total, errs.As(err, errs.InvalidArgument, "")
	}
	policies, err := cell.Policies(ctx)
	if err != nil {
		return total, err
	}
	current := map[string]client.Policy{}
	for _, old := range policies {
		current[old.Volume] = old
	}
	if old := current[pattern.String()]; p.Checkpoints && (!old.Checkpoints || old.URL != p.URL || !keepsAsMuch(p, old)) {
		total.Archives = store.Expired
		if store.Err != nil && !old.ArchivedAt.IsZero() {
			total.Archives = -1
		}
	}
	volumes, err := cell.Volumes(ctx, "", false)
	for _, v := range volumes {
		n, _ := layout.ParseVolumeName(v.Name)
		old, covered := current[v.Name]
		from, _ := layout.ParsePattern(old.From)
		if v.Snapshots == 0 || p.Every == 0 || !pattern.Covers(n) || covered && (old.From == "" || from.Outranks(pattern)) {
			continue
		}
		one := p
		one.Volume, one.Checkpoints = v.Name, false
		e, err := PreviewPolicy(ctx, cell, one)
		if err != nil {
			return total, err
		}
		total.Snapshots += e.Snapshots
		if min(total.Archives, e.Archives) < 0 {
			total.Archives, total.StoreError = -1, cmp.Or(total.StoreError, e.StoreError)
		} else {
			total.Archives += e.Archives
		}
	}
	return total, err
}

func takenAfter(snapshots []client.SnapshotInfo, t time.Time) (n int) {
	for _, s := range snapshots {
		if s.CreatedAt.After(t) {
			n++
		}
	}
	return n
}

// InspectPolicy is a chunk server's part of Cell.InspectPolicy. Applications use PreviewPolicy.
func (s *Store) InspectPolicy(ctx context.Context, cell *client.Cell, p client.Policy) (found client.PolicyStore) {
	if p.Checkpoints || layout.IsPattern(p.Volume) {
		return s.inspectPattern(ctx, cell, p)
	}
	volume, err := cell.Volume(ctx, p.Volume)
	if n, _ := layout.ParseVolumeName(volume.Name); err == nil && (p.Every > 0 || p.EvictAfter > 0 || p.Tags) { // staging writes nothing
		err = s.checkOwner(ctx, cell.ID(), n)
	}
	if err != nil {
		return client.PolicyStore{Err: err}
	}
	list, err := s.scheduledArchives(ctx, cell, volume)
	found.Archives, found.Err = len(list), err
	if len(list) > 0 {
		found.ArchivedAt = list[len(list)-1].TakenAt
	}
	found.Expired = len(expiredOf(list, p))
	return found
}

func (s *Store) inspectPattern(ctx context.Context, cell *client.Cell, p client.Policy) (found client.PolicyStore) {
	found.Err = s.checkOwner(ctx, cell.ID(), layout.VolumeName{})
	if found.Err != nil || !p.Checkpoints {
		return found
	}
	runs, err := s.matching(ctx, p.Volume)
	for i := 0; err == nil && i < len(runs); i++ {
		var list []Info
		list, err = s.listVolume(ctx, runs[i])
		found.Expired += len(expiredOf(policyCheckpoints(list, cell), p))
	}
	found.Err = err
	return found
}
