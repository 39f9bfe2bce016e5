package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/layout"
)

// rankConcurrency is how many rank volumes are removed or restored at a time.
const rankConcurrency = 16

// All is the step that makes Remove remove every checkpoint of a run.
const All = -1

// errInUse is the cause of a refusal to remove a checkpoint that is open.
var errInUse = errors.New("it is being loaded")

// Removal is the outcome of PruneWith or RemoveWith. Steps are listed oldest first.
type Removal struct {
	// Steps are those that the run no longer has.
	Steps []int64 `json:"removed_steps"`
	// Undeletable are the steps, replaced ones included, that Undelete can restore.
	Undeletable []int64 `json:"undeletable_steps,omitempty"`
	// Warnings tell the user how the checkpoints of other jobs were affected.
	Warnings []string `json:"warnings,omitempty"`
}

// RemoveOptions are the options of RemoveWith.
type RemoveOptions struct {
	By  Caller
	Now bool // free the checkpoints of other jobs at once, too
}

// Remove is RemoveWith with Now set, and returns the steps that it removed, oldest first.
func Remove(ctx context.Context, cell *client.Cell, name string, step int64) (steps []int64, err error) {
	removal, err := RemoveWith(ctx, cell, name, step, RemoveOptions{Now: true})
	return removal.Steps, err
}

// RemoveWith removes one step of a run, or All of them, along with their dead and buffered
// saves. Saves that are being written stay. What the caller's job saved is freed at once.
// Undelete can restore the other checkpoints until they are purged, and other jobs' buffered saves stay.
// Errors: ErrNotFound, ErrBusy if a checkpoint is held or being loaded.
func RemoveWith(ctx context.Context, cell *client.Cell, name string, step int64, o RemoveOptions) (Removal, error) {
	op := "remove checkpoint " + name
	saves, err := scanRun(ctx, cell, op, name)
	if err != nil {
		return Removal{}, err
	}
	saves = slices.DeleteFunc(saves, func(s *storedSave) bool { return step != All && s.step != step })
	if len(saves) == 0 {
		return Removal{}, notFound(op, name, step)
	}
	r := remover{cell: cell, run: name, by: o.By.origin(cell), now: o.Now, abandon: true}
	removal, failures := r.removeAll(ctx, saves)
	return removal, client.WrapError(errors.Join(failures...), "%s", op)
}

// remover removes saves of one run.
type remover struct {
	cell    *client.Cell
	run     string
	by      origin
	now     bool // nothing is kept for Undelete
	abandon bool // buffered saves are aborted, regardless of their age
	dryRun  bool
}

// mayFree reports whether a save may be freed at once: it is the caller's, and no other job
// has replaced it.
func (r *remover) mayFree(s *storedSave) bool {
	return r.now || s.sameJob(r.by) && (s.replacedBy == nil || s.sameJob(s.replacedBy.origin))
}

// removeAll removes saves, oldest first, and continues after a failure.
func (r *remover) removeAll(ctx context.Context, saves []*storedSave) (removal Removal, failures []error) {
	removal.Steps = []int64{}
	blocked := map[int64]bool{} // steps whose replaced save would be listed again if the newer one were removed
	for _, s := range slices.Backward(saves) {
		if blocked[s.step] && s.published {
			continue
		}
		if err := r.remove(ctx, s); err != nil {
			failures = append(failures, err)
			blocked[s.step] = blocked[s.step] || s.published
			continue
		}
		if s.listed {
			removal.Steps = append(removal.Steps, s.step)
		}
		if s.published && !r.mayFree(s) {
			removal.Undeletable = append(removal.Undeletable, s.step)
		}
	}
	if len(removal.Undeletable) > 0 {
		keep := "until they are purged"
		if settings, err := r.cell.CellSettings(ctx); err == nil {
			keep = "for " + layout.DurationText(settings.KeepRemoved)
		}
		removal.Warnings = []string{fmt.Sprintf(
			"removed or replaced steps %v of the run %s, which another job saved; %s they keep their space, and `strake checkpoint undelete %[2]s` restores them, with --replace if a step was saved again",
			removal.Undeletable, r.run, keep)}
	}
	return removal, failures
}

func (r *remover) remove(ctx context.Context, s *storedSave) error {
	switch {
	case s.held():
		return s.heldError(r.run)
	case r.dryRun:
		return nil
	case !s.published:
		return r.removeUnpublished(ctx, s)
	}
	// Checking first keeps the checkpoint listed for the other ranks of a load.
	if err := s.checkNotLoading(ctx, r.cell); err != nil {
		return err
	}
	if !r.mayFree(s) {
		return r.softDelete(ctx, s)
	}
	if err := r.withdraw(ctx, s); err != nil {
		return err
	}
	return s.free(ctx, r.cell)
}

// softDelete removes a checkpoint's volumes without purging them, so they can be undeleted. The manifest
// volume is removed first and keeps @published, so that restoring the volumes restores the checkpoint.
func (r *remover) softDelete(ctx context.Context, s *storedSave) error {
	switch err := r.cell.RemoveVolume(ctx, s.id, false); {
	case errors.Is(err, client.ErrBusy):
		return s.heldError(r.run)
	case errors.Is(err, client.ErrLeaseHeld): // its coordinator has only just published it
		return s.inUseError()
	case ignoreNotFound(err) != nil:
		return err
	}
	return s.softDeleteRanks(ctx, r.cell)
}

func (s *storedSave) softDeleteRanks(ctx context.Context, cell *client.Cell) error {
	return inParallel(s.ranks, func(name string) error { return ignoreNotFound(cell.RemoveVolume(ctx, name, false)) })
}

// withdraw unpublishes a checkpoint permanently, unless it has been held since the scan.
func (r *remover) withdraw(ctx context.Context, s *storedSave) error {
	if err := Abandon(ctx, r.cell, s.id); err != nil { // or a late rank would publish it again
		return err
	}
	if err := unpublish(ctx, r.cell, s.id); errors.Is(err, client.ErrBusy) {
		return s.heldError(r.run)
	} else if err != nil || s.holdTag == s.id+publishedSuffix {
		return err
	}
	// The cell does not guard @published against a hold on @held.
	if err := s.readSnapshots(ctx, r.cell); err != nil || !s.held() {
		return err
	}
	_, err := r.cell.CreateSnapshots(ctx, s.id+publishedSuffix)
	return errors.Join(s.heldError(r.run), err)
}

// removeUnpublished frees a save that was not published at the scan, if it is dead.
func (r *remover) removeUnpublished(ctx context.Context, s *storedSave) error {
	if s.began == 0 { // the ranks' manifest volume is gone, but it may still be possible to undelete it
		removed, err := r.cell.RemovedVolumes(ctx, s.id)
		if err != nil {
			return err
		}
		if len(removed) > 0 {
			return s.softDeleteRanks(ctx, r.cell)
		}
	}
	abandon := abandonIfOld
	if r.abandon && r.mayFree(s) {
		abandon = Abandon
	}
	if err := abandon(ctx, r.cell, s.id); err != nil {
		return err
	}
	if state, err := StateOf(ctx, r.cell, s.id); state != Gone || err != nil { // the scan is not atomic
		return err
	}
	return s.free(ctx, r.cell)
}

// free frees a dead save at once.
func (s *storedSave) free(ctx context.Context, cell *client.Cell) error {
	if err := s.checkNotLoading(ctx, cell); err != nil {
		return err
	}
	// Since the scan, the save may have been published and then soft-deleted by another job.
	if _, err := cell.Volume(ctx, s.id); s.began != 0 && err != nil {
		return ignoreNotFound(err)
	}
	if err := inParallel(s.ranks, func(name string) error { return purge(ctx, cell, name) }); err != nil {
		return err
	}
	// A coordinator that has just published may still hold the lease. Its save is dead now.
	if err := cell.RemoveVolume(ctx, s.id, true); !errors.Is(err, client.ErrLeaseHeld) {
		return ignoreNotFound(err)
	}
	return nil
}

func inParallel[T any](ranks []T, f func(T) error) error {
	var group errgroup.Group
	group.SetLimit(rankConcurrency)
	for _, rank := range ranks {
		group.Go(func() error { return f(rank) })
	}
	return group.Wait()
}

func (s *storedSave) checkNotLoading(ctx context.Context, cell *client.Cell) error {
	info, err := cell.Snapshot(ctx, s.id+manifestSuffix)
	if err == nil && info.Open {
		return s.inUseError()
	}
	return ignoreNotFound(err)
}

func (s *storedSave) inUseError() error {
	return &client.Error{Op: fmt.Sprintf("step %d", s.step), Kind: client.ErrBusy, Cause: errInUse, Hint: "retry when the load has ended"}
}

func unpublish(ctx context.Context, cell *client.Cell, id string) error {
	return ignoreNotFound(cell.RemoveSnapshot(ctx, id+publishedSuffix))
}

// purge frees a rank's volume. It fences a rank that still writes to its dead save, or
// whose session has not expired yet.
func purge(ctx context.Context, cell *client.Cell, name string) error {
	err := cell.RemoveVolume(ctx, name, true)
	if !errors.Is(err, client.ErrLeaseHeld) {
		return ignoreNotFound(err)
	}
	v, err := cell.Open(ctx, name, client.OpenOptions{Write: true, Force: true})
	if err == nil {
		err = v.CloseContext(ctx)
	}
	if err == nil {
		err = cell.RemoveVolume(ctx, name, true)
	}
	return ignoreNotFound(err)
}
