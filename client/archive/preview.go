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
	"strake/internal/retention"
)

// PolicyEffect describes what a new policy would delete that the current policy would keep.
type PolicyEffect struct {
	Snapshots int
	Archives  int // -1 if the store could not be listed and may hold affected archives
	// StoreError is why the cell could not list the store.
	StoreError error
	// Loss names the archives. It is nil if there are none.
	Loss *client.PolicyLoss
}

func (e *PolicyEffect) add(more PolicyEffect) {
	e.Snapshots += more.Snapshots
	if min(e.Archives, more.Archives) < 0 {
		e.Archives, e.StoreError = -1, cmp.Or(e.StoreError, more.StoreError)
	} else {
		e.Archives += more.Archives
	}
	if more.Loss != nil && len(more.Loss.Archives) > 0 {
		e.Loss = &client.PolicyLoss{Archives: append(cmp.Or(e.Loss, &client.PolicyLoss{}).Archives, more.Loss.Archives...)}
	}
}

// PreviewPolicy reports what Cell.SetPolicy would cause, and changes nothing.
//
// Errors: ErrConflict (the store belongs to another cell), ErrUnauthenticated (it needs a key), and those of Cell.SetPolicy.
func PreviewPolicy(ctx context.Context, cell *client.Cell, p client.Policy) (PolicyEffect, error) {
	store, err := cell.InspectPolicy(ctx, p)
	if errors.Is(store.Err, errs.Conflict) {
		err = store.Err
	} else if store.Encrypted {
		err = errs.Wrap(errNeedsKey(p.URL), "set the policy of %s", p.Volume)
	}
	p.History = store.History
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
	snapshots, err := policySnapshots(ctx, cell, p, volume)
	e := effectOf(old, p, snapshots, store, time.Now())
	if p.History == nil && old.Every > 0 { // with a longer period, a restored snapshot may count as scheduled, and then expire
		exposed := slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return !isRestored(s, volume, old.Every) })
		e.Snapshots = max(e.Snapshots, len(exposed))
	}
	return e, err
}

// snapshotsDue returns 1 if a policy takes a snapshot at once, and else 0.
func snapshotsDue(p client.Policy, snapshots []client.SnapshotInfo, now time.Time) int {
	name := "@" + layout.ScheduledSnapshot(now.Truncate(p.Every))
	taken := slices.ContainsFunc(snapshots, func(s client.SnapshotInfo) bool { return strings.HasSuffix(s.Name, name) })
	if p.History != nil {
		taken = !p.History.SnapshotDue
	}
	if taken || p.Every == 0 {
		return 0
	}
	return 1
}

// effectOf compares p, a policy with a schedule, with the current policy old, which is zero if there is none.
func effectOf(old, p client.Policy, snapshots []client.SnapshotInfo, store client.PolicyStore, now time.Time) PolicyEffect {
	e := PolicyEffect{StoreError: store.Err}
	was, rule, due := ruleOf(old), ruleOf(p), snapshotsDue(p, snapshots, now)
	if old.Every == 0 || keptUpTo(p) < keptUpTo(old) {
		was = retention.Rule{}
	}
	expired := expiredSnapshots(p, snapshots, due)
	if was.Snapshots == 0 || p.Keep < old.Keep {
		e.Snapshots = len(expired)
	} else if !rule.KeepsSnapshotsOf(was) { // the current policy keeps them until they are archived
		e.Snapshots = takenAfter(expired, old.ArchivedAt)
	}
	switch {
	case rule.KeepsArchivesOf(was):
	case store.Err == nil:
		e.add(PolicyEffect{Archives: store.Expired, Loss: store.Loss})
	case len(snapshots) > 0 || !old.ArchivedAt.IsZero() || p.Adopt: // a policy has run before
		e.Archives = -1
	}
	return e
}

// previewPattern adds up the effects on the checkpoints, and on the volumes that the pattern would govern.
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
	if old := current[pattern.String()]; p.Checkpoints && (!old.Checkpoints || p.Adopt || !ruleOf(p).KeepsArchivesOf(ruleOf(old))) {
		total.add(PolicyEffect{Archives: store.Expired, Loss: store.Loss})
		if store.Err != nil && !old.ArchivedAt.IsZero() {
			total.Archives = -1
		}
	}
	volumes, err := cell.Volumes(ctx, "", false)
	for _, v := range volumes {
		old, covered := current[v.Name]
		from, _ := layout.ParsePattern(old.From)
		nothingToLose := v.Snapshots == 0 && (p.URL == "" || store.Err != nil && old.ArchivedAt.IsZero())
		if nothingToLose || p.Every == 0 || !pattern.Covers(nameOf(v)) || covered && (old.From == "" || from.Outranks(pattern)) {
			continue
		}
		one := p
		one.Volume, one.Checkpoints = v.Name, false
		one.Unencrypted = p.History != nil && p.URL != "" && p.KeyFile == "" // the store has been searched for encrypted archives already
		e, err := PreviewPolicy(ctx, cell, one)
		if err != nil {
			return total, err
		}
		total.add(e)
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
	inspect := s.inspectVolume
	if p.Checkpoints || layout.IsPattern(p.Volume) {
		inspect = s.inspectPattern
	}
	expired, err := inspect(ctx, cell, p, &found)
	if writes := p.Every > 0 || p.EvictAfter > 0 || p.Tags || p.Checkpoints; err == nil && writes && len(s.keys) == 0 && !mayStorePlaintext(p) {
		found.Encrypted, err = s.HasEncrypted(ctx, true)
	}
	found.Err, found.Loss = err, &client.PolicyLoss{}
	for _, a := range expired {
		if a.State == StateComplete { // the other archives do not exist yet
			found.Loss.Archives = append(found.Loss.Archives, a.Name)
		}
	}
	found.Expired = len(found.Loss.Archives)
	return found
}

// inspectVolume returns what the policy's first job would remove, after it has archived the snapshots that are waiting or due.
func (s *Store) inspectVolume(ctx context.Context, cell *client.Cell, p client.Policy, found *client.PolicyStore) ([]Info, error) {
	volume, err := cell.Volume(ctx, p.Volume)
	if err == nil && (p.Every > 0 || p.EvictAfter > 0 || p.Tags) { // staging writes nothing
		err = s.root().CheckOwner(ctx, cell.ID(), nameOf(volume))
	}
	if err != nil {
		return nil, err
	}
	stored, err := s.listVolume(ctx, nameOf(volume))
	list := policyArchives(p, stored, cell.ID(), volume)
	found.Archives = len(list)
	if len(list) > 0 {
		found.ArchivedAt = list[len(list)-1].TakenAt
	}
	if err != nil || p.Every == 0 {
		return nil, err
	}
	snapshots, err := policySnapshots(ctx, cell, p, volume)
	for _, snapshot := range snapshots {
		if snapshot.ID > keptUpTo(p) && !slices.ContainsFunc(stored, func(a Info) bool { return a.isOfSnapshot(cell, snapshot) }) {
			list = append(list, Info{TakenAt: snapshot.CreatedAt})
		}
	}
	due := snapshotsDue(p, snapshots, time.Now())
	list = append(list, slices.Repeat([]Info{{TakenAt: time.Now()}}, due)...)
	expired := expiredSnapshots(p, snapshots, due)
	kept := slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return hasSnapshot(expired, s.ID) })
	return expiredArchives(p, oldestFirst(list), kept), err
}

// inspectPattern is inspectVolume for the checkpoints of the runs that a pattern matches.
func (s *Store) inspectPattern(ctx context.Context, cell *client.Cell, p client.Policy, _ *client.PolicyStore) (expired []Info, _ error) {
	if err := s.root().CheckOwner(ctx, cell.ID(), layout.VolumeName{}); err != nil || !p.Checkpoints {
		return nil, err
	}
	pattern, _ := layout.ParsePattern(p.Volume) // matching reports its error
	runs, unlisted := s.matching(ctx, p.Volume)
	others, unread := cell.Policies(ctx)
	saves, err := savesOf(ctx, cell, pattern)
	if err := cmp.Or(unlisted, unread, err); err != nil {
		return nil, err
	}
	for _, n := range runs {
		stored, err := s.listVolume(ctx, n)
		if err != nil {
			return nil, err
		}
		list, run := ownCheckpoints(p, stored, cell), n.String()
		for _, save := range saves[run] {
			if !isOutranked(p, others, run) && !slices.ContainsFunc(stored, func(a Info) bool { return a.isOf(save) }) {
				list = append(list, Info{TakenAt: save.CreatedAt})
			}
		}
		expired = append(expired, expiredCheckpoints(p, oldestFirst(list), saves[run])...)
	}
	return expired, nil
}

func oldestFirst(list []Info) []Info {
	slices.SortStableFunc(list, func(a, b Info) int { return a.TakenAt.Compare(b.TakenAt) })
	return list
}
