package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

// RestoreAll restores the newest archive of each volume, and then every tag and checkpoint. What the source had evicted or
// removed comes last, and a tag whose name was used again becomes NAME.ID.
// If a volume's newest archive is corrupt, it falls back to the previous archive. A renamed volume is
// restored under its most recent name. A removed volume is restored too, unless another volume has its name
// or the options skip it. pattern is as for List; a caller who is confined to a tenant gets only that
// tenant's archives.
//
// It continues after a failure, and calls report for each archive that it has restored or could
// not restore. Repeating the call skips what has already been restored. It adds the classes that the
// archives use. RestoreSettings completes the recovery.
//
// Errors: ErrNotFound (there is no archive), or the kind of the first failure.
func (s *Store) RestoreAll(ctx context.Context, cell *client.Cell, pattern string, o RestoreOptions, report func(Result, error)) error {
	op := "restore " + s.URL() + pattern
	if o.As != "" {
		return errs.New(errs.InvalidArgument, op, "several archives cannot have one new name")
	}
	pattern = scopeFor(cell, pattern)
	volumes, err := s.archiveSets(ctx, pattern)
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	r := &recovery{store: s, cell: cell, o: o, report: report}
	r.run(ctx, volumes)
	switch {
	case ctx.Err() != nil:
		return errs.Wrap(ctx.Err(), "%s", op)
	case r.failed > 0:
		return errs.New(r.kind, op, "%d of %s could not be restored", r.failed, layout.CountText(r.total, "archive", "archives")).
			WithHint("fix the causes and run the command again; keep the store until then")
	case r.total == 0 && !r.skipped:
		return errs.New(errs.NotFound, "restore "+s.URL()+pattern, "there are no archives").WithHint("check the bucket, the prefix and the tenant")
	}
	return nil
}

// scopeFor completes a pattern of List with the tenant that the caller is confined to.
func scopeFor(cell *client.Cell, pattern string) string {
	if n, err := layout.ParseVolumeNameIn(cell.Tenant(), pattern); err == nil {
		return n.String()
	} else if pattern == "" && cell.Tenant() != "" {
		return cell.Tenant() + "/"
	}
	return pattern
}

// recovery is the state of one call of RestoreAll.
type recovery struct {
	store  *Store
	cell   *client.Cell
	o      RestoreOptions
	report func(Result, error)

	total, failed int
	skipped       bool      // a removed volume was skipped
	kind          errs.Kind // the kind of the first failure
}

// run restores what matters most first, in case the cell fills up.
func (r *recovery) run(ctx context.Context, all []*archiveSet) {
	var live, dead []*archiveSet
	for _, set := range all {
		if err := r.store.resolve(ctx, set); err != nil {
			r.finish(Result{Info: Info{Name: set.name.String(), State: StateUnreadable}}, errs.Wrap(err, "restore %s", set.name))
		} else if len(set.archives) == 0 || slices.ContainsFunc(set.archives, set.isLive) {
			live = append(live, set)
		} else {
			dead = append(dead, set)
		}
	}
	for _, group := range [][]*archiveSet{live, dead} {
		rest := make([][]Info, len(group))
		for i := 0; i < len(group) && ctx.Err() == nil; i++ {
			rest[i] = r.restoreVolume(ctx, group[i])
		}
		for i := 0; i < len(group) && ctx.Err() == nil; i++ {
			rest[i] = r.restoreRest(ctx, group[i], rest[i], group[i].isLive)
		}
		for i := 0; i < len(group) && ctx.Err() == nil; i++ {
			r.restoreRest(ctx, group[i], rest[i], func(Info) bool { return true })
		}
	}
}

// isLive reports whether the source had an archive's version on flash, or jobs will resume from it.
func (set *archiveSet) isLive(a Info) bool {
	return a.version.State.IsLive() && !a.Removed && !a.superseded || a.version == set.mostRecent
}

func (r *recovery) finish(result Result, err error) {
	r.total++
	if err != nil {
		r.failed++
		if r.failed == 1 {
			r.kind = errs.KindOf(err)
		}
	}
	r.report(result, err)
}

// restore restores one archive of a set. If head is not zero, it is an existing volume that should have
// the archive's content.
func (r *recovery) restore(ctx context.Context, a Info, set *archiveSet, head client.VolumeInfo, warning string) error {
	to, v := set.name, a.version
	to.Snapshot = v.Name
	result, err := r.copy(ctx, a, set, to)
	err = errs.Wrap(err, "restore %s", a.name().In(r.cell.Tenant()))
	if err == nil && head.ID != 0 {
		err = r.checkHead(ctx, head, to.String())
	}
	if v.IsReplacedAs(v.Source) {
		warning = cmp.Or(warning, replacedWarning(to, v))
	}
	result.Removed = a.Removed
	result.VersionRemoved = v.State == versions.Removed || a.Removed && a.Kind == format.KindTag
	if err != nil {
		result = Result{Info: a}
	} else if !result.Existed {
		result.Warning = cmp.Or(warning, v.Doubt(), result.Warning)
	}
	r.finish(result, err)
	return err
}

func (r *recovery) copy(ctx context.Context, a Info, set *archiveSet, to layout.VolumeName) (Result, error) {
	record, err := r.store.find(ctx, a.stored)
	if err := cmp.Or(checkOwnTenant(r.cell, to), err); err != nil {
		return Result{}, err
	}
	job := r.store.restorerOf(match{Record: record, name: a.stored}, r.cell, to, r.o)
	if a.Kind != format.KindCheckpoint {
		return job.restore(ctx)
	}
	last := set.mostRecent
	job.o.K, job.o.M, job.o.Tier = 0, 0, ""
	job.caller = checkpoint.Caller{Job: r.cell.Job(), Process: "restore from " + last.Origin.Cell, Call: a.version.Call(last.Origin.Cell, last.Rank())}
	job.place = checkpoint.Place{Cell: last.Origin.Cell, Rank: math.MinInt64}
	if a.version.LeadsTo(last.Origin.Cell, last.Rank()) {
		job.place.Rank, job.place.SavedAt = a.version.Rank(), a.version.TakenAt
	}
	return job.restore(ctx)
}

// checkHead fails unless a snapshot was taken of a volume's current branch, or is its origin.
func (r *recovery) checkHead(ctx context.Context, head client.VolumeInfo, name string) error {
	s, err := r.cell.Snapshot(ctx, name)
	if err != nil || s.VolumeID == head.ID || head.Origin == s.Name {
		return err
	}
	return errs.New(errs.Conflict, "restore "+name, "the snapshot is restored, but the volume %s already existed and keeps its other content", head.Name).
		WithHint("to replace that: strake snapshot rollback %s", name)
}

// skip reports archives as skipped, because they must not be restored before the archive that has failed.
func (r *recovery) skip(list []Info, failed Info) {
	for _, a := range list {
		r.finish(Result{Info: a}, errs.New(errs.Conflict, "restore "+a.Name, "skipped, because %s must come first", failed.Name))
	}
}

// restoreVolume restores the archive that gives a volume its content. It returns the tags and
// checkpoints that remain.
func (r *recovery) restoreVolume(ctx context.Context, set *archiveSet) (rest []Info) {
	for _, f := range set.faults {
		r.finish(Result{Info: f.Info}, errs.Wrap(f.err, "restore %s", f.Name))
	}
	if r.o.SkipRemoved && slices.ContainsFunc(set.archives, isRemoved) {
		set.archives, r.skipped = slices.DeleteFunc(set.archives, isRemoved), true
	}
	rest = tagsAndCheckpoints(set.archives)
	if len(set.archives) > 0 {
		restoreClasses(ctx, r.cell, set.archives[len(set.archives)-1])
	}
	volume, absent := r.cell.Volume(ctx, set.name.String())
	var damaged Info // the newest damaged archive
	for _, a := range slices.Backward(set.ofVolume()) {
		var warning string
		if damaged.Name != "" && damaged.origin != a.origin {
			warning = fmt.Sprintf("the volume %s has older content, because %s is damaged", set.name, damaged.Name)
		} else if absent != nil && slices.ContainsFunc(set.archives, func(b Info) bool { return b.Cell != a.Cell }) {
			warning = fmt.Sprintf("several cells have archived %s; it now has the content from cell %s", set.name, a.Cell)
		}
		rest = slices.DeleteFunc(rest, func(b Info) bool { return b.Kind == a.Kind && b.version.Name == a.version.Name })
		switch err := r.restore(ctx, a, set, volume, warning); {
		case errors.Is(err, errs.Corrupt):
			damaged = cmp.Or(damaged, a)
		case err != nil && absent != nil: // an older tag would create the volume, and the next run could not correct that
			r.skip(rest, a)
			return nil
		default:
			return rest
		}
	}
	// No archive of the volume could be restored, so do not let a tag of an earlier volume with this name
	// become the volume's content.
	return slices.DeleteFunc(rest, func(a Info) bool { return a.superseded })
}

func isRemoved(a Info) bool { return a.Removed }

// tagsAndCheckpoints returns one archive for each name. A volume that was renamed may have a tag under both its names. It leaves out
// a tag that has lost its name to one with the same data.
func tagsAndCheckpoints(archives []Info) (list []Info) {
	type key struct{ kind, name string }
	chosen := map[key]Info{}
	for _, a := range archives {
		k := key{a.Kind, a.version.Name}
		if _, seen := chosen[k]; a.Kind != format.KindSnapshot && (!seen || !a.Damaged) {
			chosen[k] = a
		}
	}
	for _, a := range archives {
		v := a.version
		isRedundant := v.IsReplacedAs(v.Source) && chosen[key{a.Kind, v.Source}].summary.HasDataOf(a.summary)
		if chosen[key{a.Kind, v.Name}].stored == a.stored && !isRedundant {
			list = append(list, a)
		}
	}
	return list
}

// restoreRest restores the archives of a list that are due, and returns the others.
func (r *recovery) restoreRest(ctx context.Context, set *archiveSet, list []Info, isDue func(Info) bool) (later []Info) {
	for i, a := range list {
		if !isDue(a) {
			later = append(later, a)
			continue
		}
		// A checkpoint's restore cannot be resumed. After a failure, the other checkpoints would only
		// download their data and then fail the same way.
		err := r.restore(ctx, a, set, client.VolumeInfo{}, "")
		if err != nil && a.Kind == format.KindCheckpoint && !errors.Is(err, errs.Corrupt) && !errors.Is(err, errs.AlreadyExists) {
			r.skip(append(later, list[i+1:]...), a)
			return nil
		}
	}
	return later
}
