package checkpoint

import (
	"context"
	"errors"
	"slices"

	"strake/client"
)

// PruneOptions select what PruneWith frees.
type PruneOptions struct {
	// Keep is how many checkpoints remain, not counting those that PruneWith exempts; 0 keeps all.
	Keep int
	// After is the ID of the save that has just been published. The default is the most recent
	// checkpoint of By's job, or else of the run.
	After string
	// By identifies the caller. If After names one of the run's checkpoints, the caller that saved it is
	// used instead.
	By Caller
	// Now frees the checkpoints of other jobs at once, too.
	Now bool
	// DryRun changes nothing, and reports what would be removed if nothing is being loaded.
	DryRun bool
}

// Prune is PruneWith for this process, and returns the steps that it removed, oldest first.
func Prune(ctx context.Context, cell *client.Cell, name string, keep int) (steps []int64, err error) {
	removal, err := PruneWith(ctx, cell, name, PruneOptions{Keep: keep})
	return removal.Steps, err
}

// PruneWith frees a run's dead and replaced saves, and all but the o.Keep most recent checkpoints. The
// following are exempt, so they stay and do not count towards o.Keep: held checkpoints, steps higher than
// the one just saved, and saves that were called after it. Saves in progress and checkpoints that are being
// loaded stay for a later call. What the caller's job saved is freed at once; Undelete can restore the rest
// until they are purged (client.CellSettings).
func PruneWith(ctx context.Context, cell *client.Cell, name string, o PruneOptions) (Removal, error) {
	op := "prune checkpoints of " + name
	if o.Keep < 0 {
		return Removal{}, client.NewError(client.ErrInvalidArgument, op, "keep is %d", o.Keep).WithHint("keep at least 1, or 0 for all")
	}
	saves, err := scanRun(ctx, cell, op, name)
	if err != nil {
		return Removal{}, err
	}
	r := remover{cell: cell, run: name, by: o.By.origin(cell), now: o.Now, dryRun: o.DryRun}
	saved := find(saves, func(s *storedSave) bool { return s.published && s.id == o.After })
	if saved != nil {
		r.by = saved.origin
	} else if o.After == "" {
		saved = find(saves, func(s *storedSave) bool { return s.listed && s.sameJob(r.by) })
		if saved == nil {
			saved = findListed(saves, Latest)
		}
	}
	removal, err := r.prune(ctx, saves, saved, o.Keep)
	return removal, client.WrapError(err, "%s", op)
}

// Warnings returns what Removal.Warnings would say if the save were published now and the run
// pruned to keep checkpoints. Call it before CommitBuffered, because another node publishes and prunes later.
func (s *Save) Warnings(ctx context.Context, keep int) ([]string, error) {
	saves, err := scanRun(ctx, s.cell, "save checkpoint "+s.manifest.Run, s.name)
	own := find(saves, func(other *storedSave) bool { return other.id == s.ID() })
	if err != nil || own == nil {
		return nil, err
	}
	own.origin, own.published = s.origin, true
	arrange(saves)
	r := remover{cell: s.cell, run: s.name, by: s.origin, dryRun: true}
	removal, err := r.prune(ctx, saves, own, keep)
	return removal.Warnings, err
}

func (r *remover) prune(ctx context.Context, saves []*storedSave, saved *storedSave, keep int) (Removal, error) {
	removal, failures := r.removeAll(ctx, surplus(saves, saved, keep))
	return removal, errors.Join(slices.DeleteFunc(failures, func(err error) bool { return errors.Is(err, errInUse) || errors.Is(err, errHeld) })...)
}

// surplus returns the saves that may be removed now that saved is published. If saved is nil, every
// checkpoint stays. Unpublished saves are among the result, and may still be in progress.
func surplus(saves []*storedSave, saved *storedSave, keep int) (list []*storedSave) {
	counting, counted := false, 0
	for _, s := range saves {
		counting = counting || s == saved && s.listed && keep > 0
		switch {
		case s.held():
		case !s.published || s.replacedBy != nil:
			list = append(list, s)
		case counting && s.listed && s.step <= saved.step:
			counted++
			if counted > keep {
				list = append(list, s)
			}
		}
	}
	return list
}
