package archive

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/settings"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

// archiveCheckpoints applies a policy to the runs that it matches. It returns the time at which the newest
// archived checkpoint was saved.
func (s *Store) archiveCheckpoints(ctx context.Context, cell *client.Cell, p client.Policy) (archived time.Time, _ error) {
	pattern, err := layout.ParsePattern(p.Volume)
	if err != nil {
		return archived, err
	}
	others, err := cell.Policies(ctx)
	if err != nil && !errors.Is(err, errs.PermissionDenied) {
		return archived, err
	}
	runs, err := savesOf(ctx, cell, pattern)
	failures := []error{err}
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		n, _ := layout.ParseVolumeName(run) // savesOf has parsed it
		var saved time.Time
		err := s.reportLostManifest(ctx, cell, n, func() (err error) {
			saved, err = s.archiveRun(ctx, cell, p, n, runs[run], isOutranked(p, others, run))
			return err
		})
		failures = append(failures, err)
		if saved.After(archived) {
			archived = saved
		}
		if errs.KindOf(err).Retryable() {
			break
		}
	}
	return archived, errors.Join(failures...)
}

// savesOf returns the cell's checkpoints of the runs that a pattern matches, by run.
func savesOf(ctx context.Context, cell *client.Cell, pattern layout.Pattern) (map[string][]checkpoint.Info, error) {
	all, err := checkpoint.List(ctx, cell, "")
	runs := map[string][]checkpoint.Info{}
	for _, c := range all {
		if n, err := layout.ParseVolumeName(c.Run); err == nil && pattern.Matches(n) {
			runs[c.Run] = append(runs[c.Run], c)
		}
	}
	return runs, err
}

// isOutranked reports whether a more specific policy than p archives a run to the same store.
func isOutranked(p client.Policy, others []client.Policy, run string) bool {
	n, _ := layout.ParseVolumeName(run)
	own, _ := layout.ParsePattern(p.Volume)
	return own.String() != run && slices.ContainsFunc(others, func(q client.Policy) bool {
		other, _ := layout.ParsePattern(q.Volume)
		return q.Checkpoints && ruleOf(q).Store == ruleOf(p).Store && other.Matches(n) && (other.String() == run || other.Outranks(own))
	})
}

// archiveRun starts with the newest checkpoint, because a job may save checkpoints faster than they can be
// archived. A policy that is outranked archives none, and only applies its retention to those that it
// archived before.
func (s *Store) archiveRun(ctx context.Context, cell *client.Cell, p client.Policy, n layout.VolumeName, saves []checkpoint.Info, outranked bool) (archived time.Time, _ error) {
	stored, err := s.listVolume(ctx, n)
	if err != nil {
		return archived, errs.Wrap(err, "list archives")
	}
	var failures []error
	for i := len(saves) - 1; i >= 0 && !outranked; i-- {
		done, err := s.archiveSave(ctx, cell, p, saves[i], stored)
		if errs.KindOf(err).Retryable() {
			return archived, err
		}
		failures = append(failures, err)
		if done && saves[i].CreatedAt.After(archived) {
			archived = saves[i].CreatedAt
		}
	}
	if stored, err = s.listVolume(ctx, n); err == nil {
		if !outranked {
			failures = append(failures, errs.Wrap(s.root().RecordSaves(ctx, cell, n, saves, highestID(stored, cell)), "record the checkpoints"))
		}
		err = s.applyRetention(ctx, cell, p, expiredCheckpoints(p, ownCheckpoints(p, stored, cell), saves))
	}
	return archived, errors.Join(append(failures, err)...)
}

// expiredCheckpoints is like expiredOf, but omits the checkpoints that the cell still has, because those
// would be archived again.
func expiredCheckpoints(p client.Policy, list []Info, saves []checkpoint.Info) []Info {
	return slices.DeleteFunc(expiredOf(list, p), func(a Info) bool { return slices.ContainsFunc(saves, a.isOf) })
}

// isOf reports whether an archive was made from a checkpoint. If the checkpoint has no readable manifest,
// any archive of its step matches.
func (a Info) isOf(c checkpoint.Info) bool {
	return a.Name == c.Run+"@"+format.StepName(c.Step) && (c.CreatedAt.IsZero() || a.TakenAt.Equal(c.CreatedAt))
}

// archiveSave reports whether a checkpoint has an archive now. It replaces the policy's archive of an earlier save of the step.
func (s *Store) archiveSave(ctx context.Context, cell *client.Cell, p client.Policy, info checkpoint.Info, stored []Info) (done bool, err error) {
	if slices.ContainsFunc(stored, func(a Info) bool { return a.isOf(info) && s.canRead(a) }) {
		return true, nil
	}
	defer func() { err = errs.Wrap(err, "archive checkpoint %s step %d", info.Run, info.Step) }()
	if info.Problem != "" {
		return false, errs.New(errs.Corrupt, "", "%s", info.Problem).WithHint("see whether it can be brought back: strake status")
	}
	c, err := checkpoint.OpenID(ctx, cell, info.ID)
	if errors.Is(err, errs.NotFound) { // its job has removed it
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer c.Close()
	src, err := checkpointSource(ctx, cell, c)
	if err != nil {
		return false, err
	}
	named := func(a Info) bool { return a.Name == src.name.String() && a.State == StateComplete }
	replaces := slices.ContainsFunc(policyCheckpoints(stored, cell), named)
	src.madeBy(&p)
	src.manifest.ByPolicy = replaces || !slices.ContainsFunc(stored, named)
	if !replaces {
		_, _, err = s.create(ctx, src, optionsOf(p))
		return err == nil, err
	}
	record, _, err := s.upload(ctx, src, optionsOf(p))
	if err != nil {
		return false, err
	}
	err = removeReplaced(ctx, s.repo(src.name), record)
	if err == nil && !slices.ContainsFunc(stored, func(a Info) bool { return a.isOf(info) }) { // a repair of the same save is not a removal
		err = reportRemoval(ctx, cell, src.name.String(), "the archive of a later save of that step has replaced it")
	}
	return true, err
}

// policyCheckpoints returns the archives of checkpoints that this cell's policies have made.
func policyCheckpoints(list []Info, cell *client.Cell) []Info {
	return slices.DeleteFunc(slices.Clone(list), func(a Info) bool { return !a.byPolicy || a.Cell != cell.ID() })
}

// ownCheckpoints returns the archives of checkpoints that a policy's retention counts. Those are the ones that it has
// made itself, so adding or removing another policy for the run never deletes any of them.
func ownCheckpoints(p client.Policy, list []Info, cell *client.Cell) []Info {
	return slices.DeleteFunc(policyCheckpoints(list, cell), func(a Info) bool {
		maker := a.policy
		if recorded := settings.Decode([]byte(a.settings)).Policies; maker == "" && len(recorded) > 0 { // made by release 0.3.0
			maker = recorded[0].Volume
		}
		return maker != policyName(p.Volume) || a.origin.Snapshot <= keptUpTo(p)
	})
}

// matching returns the volumes and runs in the store that a pattern selects.
func (s *Store) matching(ctx context.Context, text string) ([]layout.VolumeName, error) {
	pattern, err := layout.ParsePattern(text)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "")
	}
	scope := ""
	if !layout.IsPattern(pattern.Tenant) {
		scope = pattern.Tenant + "/"
	}
	all, err := s.root().Volumes(ctx, scope)
	return slices.DeleteFunc(all, func(n layout.VolumeName) bool { return !pattern.Matches(n) }), err
}
