package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/internal/errs"
	"strake/internal/layout"
)

// RestoreAll restores the newest archive of each volume, and then every tag and checkpoint in
// their original order. If a volume's newest archive is corrupt, it takes the one before. A volume that was
// renamed gets its last name. One that was removed comes back too, unless another has its name or the options skip it.
// pattern is as for List; a caller who is confined to a tenant gets only that tenant's.
//
// It continues after a failure, and calls report for each archive that it has restored or could
// not restore. The same call skips what is already there. It adds the classes that the archives use.
// RestoreSettings completes the recovery.
//
// Errors: ErrNotFound (there is no archive), or the kind of the first failure.
func (s *Store) RestoreAll(ctx context.Context, cell *client.Cell, pattern string, o RestoreOptions, report func(Result, error)) error {
	op := "restore " + s.URL() + pattern
	if o.As != "" {
		return errs.New(errs.InvalidArgument, op, "several archives cannot have one new name")
	}
	pattern = scopeFor(cell, pattern)
	volumes, err := s.holdings(ctx, pattern)
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	r := &recovery{store: s, cell: cell, o: o, report: report}
	var rest [][]Info
	for i := 0; i < len(volumes) && ctx.Err() == nil; i++ { // volumes come first, in case the cell fills up
		rest = append(rest, r.restoreVolume(ctx, volumes[i]))
	}
	for i := 0; i < len(rest) && ctx.Err() == nil; i++ {
		r.restoreRest(ctx, volumes[i].name, rest[i])
	}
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

// recovery is a call of RestoreAll.
type recovery struct {
	store  *Store
	cell   *client.Cell
	o      RestoreOptions
	report func(Result, error)

	total, failed int
	skipped       bool      // it has left out a removed volume
	kind          errs.Kind // of the first failure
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

// restore restores one archive into the volume or run to. head, unless it is zero, is an existing volume that should have its content.
func (r *recovery) restore(ctx context.Context, a Info, to layout.VolumeName, head client.VolumeInfo, warning string) error {
	o := r.o
	if a.Kind == format.KindCheckpoint {
		o.K, o.M, o.Tier = 0, 0, ""
	}
	to.Snapshot = a.name().Snapshot
	o.As = to.In(r.cell.Tenant())
	result, err := r.store.Restore(ctx, r.cell, a.name().In(r.cell.Tenant()), o)
	if err == nil && head.ID != 0 {
		err = r.checkHead(ctx, head, to.String())
	}
	result.Removed = a.Removed
	if err != nil {
		result = Result{Info: a}
	} else if warning != "" && !result.Existed {
		result.Warning = warning
	}
	r.finish(result, err)
	return err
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

// skip reports archives that must not be restored before one that has failed.
func (r *recovery) skip(list []Info, failed Info) {
	for _, a := range list {
		r.finish(Result{Info: a}, errs.New(errs.Conflict, "restore "+a.Name, "skipped, because %s must come first", failed.Name))
	}
}

// restoreVolume restores the archive that gives a volume its content. It returns the tags and
// checkpoints that remain.
func (r *recovery) restoreVolume(ctx context.Context, h *holding) (rest []Info) {
	for _, f := range h.faults {
		r.finish(Result{Info: f.Info}, errs.Wrap(f.err, "restore %s", f.Name))
	}
	if r.o.SkipRemoved && slices.ContainsFunc(h.archives, isRemoved) {
		h.archives, r.skipped = slices.DeleteFunc(h.archives, isRemoved), true
	}
	rest = tagsAndCheckpoints(h.archives)
	if len(h.archives) > 0 {
		restoreClasses(ctx, r.cell, h.archives[len(h.archives)-1])
	}
	volume, absent := r.cell.Volume(ctx, h.name.String())
	var damaged Info // the newest
	for _, a := range slices.Backward(h.ofVolume()) {
		var warning string
		if damaged.Name != "" && damaged.origin != a.origin {
			warning = fmt.Sprintf("the volume %s has older content, because %s is damaged", h.name, damaged.Name)
		} else if absent != nil && slices.ContainsFunc(h.archives, func(b Info) bool { return b.Cell != a.Cell }) {
			warning = fmt.Sprintf("several cells have archived %s; it now has the content from cell %s", h.name, a.Cell)
		}
		rest = slices.DeleteFunc(rest, func(b Info) bool { return b.name().Snapshot == a.name().Snapshot })
		switch err := r.restore(ctx, a, h.name, volume, warning); {
		case errors.Is(err, errs.Corrupt):
			damaged = cmp.Or(damaged, a)
		case err != nil && absent != nil: // an older tag would create the volume, and the next run could not correct that
			r.skip(rest, a)
			return nil
		default:
			return rest
		}
	}
	// No archive of the volume could be restored, and the tag of an earlier volume must not give the name its content.
	return slices.DeleteFunc(rest, func(a Info) bool { return a.superseded })
}

func isRemoved(a Info) bool { return a.Removed }

// tagsAndCheckpoints returns one archive for each name. A volume that was renamed may have a tag under both its names.
func tagsAndCheckpoints(archives []Info) (list []Info) {
	position := map[string]int{}
	for _, a := range archives {
		i, seen := position[a.name().Snapshot]
		switch {
		case a.Kind == format.KindSnapshot:
		case !seen:
			position[a.name().Snapshot], list = len(list), append(list, a)
		case list[i].superseded || !a.superseded && !a.Damaged:
			list[i] = a
		}
	}
	return list
}

func (r *recovery) restoreRest(ctx context.Context, to layout.VolumeName, list []Info) {
	for i, a := range list {
		// The checkpoint that is restored last becomes the most recent, so none may overtake one that the next run restores.
		if err := r.restore(ctx, a, to, client.VolumeInfo{}, ""); err != nil && a.Kind == format.KindCheckpoint && !errors.Is(err, errs.Corrupt) && !errors.Is(err, errs.AlreadyExists) {
			r.skip(list[i+1:], a)
			return
		}
	}
}
