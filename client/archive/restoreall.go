package archive

import (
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
// their original order. If a volume's newest archive is corrupt, it takes the one before.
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
	volumes, err := s.volumes(ctx, pattern)
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	r := &recovery{store: s, cell: cell, o: o, report: report}
	var rest [][]Info
	for i := 0; i < len(volumes) && ctx.Err() == nil; i++ { // volumes come first, in case the cell fills up
		rest = append(rest, r.restoreVolume(ctx, volumes[i]))
	}
	for i := 0; i < len(rest) && ctx.Err() == nil; i++ {
		r.restoreRest(ctx, rest[i])
	}
	switch {
	case ctx.Err() != nil:
		return errs.Wrap(ctx.Err(), "%s", op)
	case r.failed > 0:
		return errs.New(r.kind, op, "%d of %s could not be restored", r.failed, layout.CountText(r.total, "archive", "archives")).
			WithHint("fix the causes and run the command again; keep the store until then")
	case r.total == 0:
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

// restore restores one archive. head, unless it is zero, is an existing volume that should have its content.
func (r *recovery) restore(ctx context.Context, a Info, head client.VolumeInfo, warning string) error {
	o := r.o
	if a.Kind == format.KindCheckpoint {
		o.K, o.M, o.Tier = 0, 0, ""
	}
	n, _ := parseName(a.Name) // Restore reports an invalid name
	result, err := r.store.Restore(ctx, r.cell, n.In(r.cell.Tenant()), o)
	if err == nil && head.ID != 0 {
		err = r.checkHead(ctx, head, a.Name)
	}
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
func (r *recovery) restoreVolume(ctx context.Context, n layout.VolumeName) (rest []Info) {
	list := r.completeArchives(ctx, n)
	rest = slices.DeleteFunc(slices.Clone(list), func(a Info) bool { return a.Kind == format.KindSnapshot })
	if len(list) > 0 {
		restoreClasses(ctx, r.cell, list[len(list)-1])
	}
	volume, absent := r.cell.Volume(ctx, headOf(n))
	var warning string
	for _, a := range slices.Backward(list) {
		switch {
		case a.Kind == format.KindCheckpoint:
			continue
		case absent != nil && warning == "" && slices.ContainsFunc(list, func(b Info) bool { return b.Cell != a.Cell }):
			warning = fmt.Sprintf("several cells have archived %s; it now has the content from cell %s", headOf(n), a.Cell)
		}
		rest = slices.DeleteFunc(rest, func(b Info) bool { return b.Name == a.Name })
		switch err := r.restore(ctx, a, volume, warning); {
		case errors.Is(err, errs.Corrupt):
			warning = fmt.Sprintf("the volume %s has older content, because %s is damaged", headOf(n), a.Name)
		case err != nil && absent != nil: // an older tag would create the volume, and the next run could not correct that
			r.skip(rest, a)
			return nil
		default:
			return rest
		}
	}
	return rest
}

// completeArchives lists a volume's complete archives, and reports the others as failures. An
// unfinished archive of a policy is none if an earlier one is complete: a cell can be lost at any time.
func (r *recovery) completeArchives(ctx context.Context, n layout.VolumeName) []Info {
	list, err := r.store.listVolume(ctx, n)
	if err == nil && len(list) == 0 && n.Snapshot == "" {
		err = r.checkNoData(ctx, n)
	}
	if err != nil {
		r.finish(Result{Info: Info{Name: n.String(), State: StateUnreadable}}, errs.Wrap(err, "list the archives of %s", n))
	}
	complete := slices.DeleteFunc(slices.Clone(list), func(a Info) bool { return a.State != StateComplete })
	for _, a := range list {
		if a.State == StateComplete || a.State == StateUnfinished && len(complete) > 0 && isScheduled(a.Name, format.KindSnapshot) {
			continue
		}
		if _, _, err := r.store.lookUp(ctx, a.Name); err != nil {
			r.finish(Result{Info: a}, errs.Wrap(err, "restore %s", a.Name))
		}
	}
	return complete
}

// checkNoData fails if the store has data of a volume that has no archives.
func (r *recovery) checkNoData(ctx context.Context, n layout.VolumeName) error {
	objects, err := r.store.repo(n).Inventory(ctx)
	if err != nil || len(objects) == 0 {
		return err
	}
	return errs.New(errs.Corrupt, "", "the store has %s of its data, but no manifest", layout.CountText(len(objects), "object", "objects")).
		WithHint("recover the manifests from the bucket's versions or a replica; if its archives were removed on purpose, run that `strake archive rm` again")
}

func (r *recovery) restoreRest(ctx context.Context, list []Info) {
	for i, a := range list {
		// The checkpoint that is restored last becomes the most recent, so none may overtake one that the next run restores.
		if err := r.restore(ctx, a, client.VolumeInfo{}, ""); err != nil && a.Kind == format.KindCheckpoint && !errors.Is(err, errs.Corrupt) && !errors.Is(err, errs.AlreadyExists) {
			r.skip(list[i+1:], a)
			return
		}
	}
}
