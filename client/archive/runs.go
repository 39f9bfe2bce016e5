package archive

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

// archiveCheckpoints applies a policy to the runs that it matches. It returns when the newest archived checkpoint was saved.
func (s *Store) archiveCheckpoints(ctx context.Context, cell *client.Cell, p client.Policy) (archived time.Time, _ error) {
	pattern, err := layout.ParsePattern(p.Volume)
	if err != nil {
		return archived, err
	}
	all, err := checkpoint.List(ctx, cell, "")
	runs := map[string][]checkpoint.Info{}
	for _, c := range all {
		if n, err := layout.ParseVolumeName(c.Run); err == nil && pattern.Matches(n) {
			runs[c.Run] = append(runs[c.Run], c)
		}
	}
	failures := []error{err}
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		saved, err := s.archiveRun(ctx, cell, p, run, runs[run])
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

// archiveRun starts with the newest checkpoint, because a job may save faster than the store takes them.
func (s *Store) archiveRun(ctx context.Context, cell *client.Cell, p client.Policy, run string, saves []checkpoint.Info) (archived time.Time, _ error) {
	stored, err := s.List(ctx, run)
	if err != nil {
		return archived, err
	}
	var failures []error
	for _, c := range slices.Backward(saves) {
		done, err := s.archiveSave(ctx, cell, p, c, stored)
		if errs.KindOf(err).Retryable() {
			return archived, err
		} else if failures = append(failures, err); done && c.CreatedAt.After(archived) {
			archived = c.CreatedAt
		}
	}
	if stored, err = s.List(ctx, run); err == nil {
		err = s.removeExpired(ctx, cell, slices.DeleteFunc(expiredOf(policyCheckpoints(stored, cell), p), func(a Info) bool {
			return slices.ContainsFunc(saves, a.isOf) // it would be archived again
		}))
	}
	return archived, errors.Join(append(failures, err)...)
}

func (a Info) isOf(c checkpoint.Info) bool {
	return a.Name == c.Run+"@"+stepName(c.Step) && a.TakenAt.Equal(c.CreatedAt)
}

// archiveSave reports whether a checkpoint has an archive now. It replaces the policy's archive of an earlier save of the step.
func (s *Store) archiveSave(ctx context.Context, cell *client.Cell, p client.Policy, info checkpoint.Info, stored []Info) (done bool, err error) {
	if slices.ContainsFunc(stored, func(a Info) bool { return a.isOf(info) && s.canRead(a) }) {
		return true, nil
	}
	defer func() { err = errs.Wrap(err, "archive checkpoint %s step %d", info.Run, info.Step) }()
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
	src.policy, src.manifest.ByPolicy = p.Volume, replaces || !slices.ContainsFunc(stored, named)
	if !replaces {
		_, _, err = s.create(ctx, src, optionsOf(p))
		return err == nil, err
	}
	record, _, err := s.upload(ctx, src, optionsOf(p))
	if err != nil {
		return false, err
	}
	return true, removeReplaced(ctx, s.repo(src.name), record)
}

// policyCheckpoints returns the archives of checkpoints that this cell's policies have made.
func policyCheckpoints(list []Info, cell *client.Cell) []Info {
	return slices.DeleteFunc(slices.Clone(list), func(a Info) bool { return !a.byPolicy || a.Cell != cell.ID() })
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
	all, err := s.volumes(ctx, scope)
	return slices.DeleteFunc(all, func(n layout.VolumeName) bool { return !pattern.Matches(n) }), err
}
