package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"strake/client"
)

// removeConcurrency is how many rank volumes are removed at a time.
const removeConcurrency = 16

// All is the step that makes Remove remove every checkpoint of a run.
const All = -1

// errLoading is the cause of a refusal to remove a checkpoint that is open.
var errLoading = errors.New("it is being loaded")

// Prune frees a run's dead and replaced saves and, unless keep is 0, all but its keep most
// recent checkpoints. The space is freed at once and cannot be undeleted. Saves in
// progress and checkpoints that are being loaded stay, for a later Prune. It returns the
// steps of the checkpoints that it removed, oldest first.
func Prune(ctx context.Context, cell *client.Cell, name string, keep int) (steps []int64, err error) {
	op := "prune checkpoints of " + name
	r, err := parseRun(op, cell.Tenant(), name)
	if err != nil {
		return nil, err
	}
	if keep < 0 {
		return nil, client.NewError(client.ErrInvalidArgument, op, "keep is %d", keep).WithHint("keep at least 1, or 0 for all")
	}
	saves, err := scan(ctx, cell, r.Tenant, r.prefix())
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	kept := 0
	saves = slices.DeleteFunc(saves, func(s *storedSave) bool {
		if s.listed {
			kept++
		}
		return s.listed && (keep == 0 || kept <= keep)
	})
	steps, failures := removeAll(ctx, cell, saves, abandonIfOld)
	failures = slices.DeleteFunc(failures, func(err error) bool { return errors.Is(err, errLoading) })
	return steps, client.WrapError(errors.Join(failures...), "%s", op)
}

// Remove permanently removes one step of a run, or All of them, along with their dead and
// buffered saves. Saves that are being written stay. It returns the steps that it removed, oldest first.
// Errors: ErrNotFound, ErrBusy if a checkpoint is being loaded.
func Remove(ctx context.Context, cell *client.Cell, name string, step int64) (steps []int64, err error) {
	op := "remove checkpoint " + name
	r, err := parseRun(op, cell.Tenant(), name)
	if err != nil {
		return nil, err
	}
	saves, err := scan(ctx, cell, r.Tenant, r.prefix())
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	saves = slices.DeleteFunc(saves, func(s *storedSave) bool { return step != All && s.step != step })
	if len(saves) == 0 {
		return nil, notFound(op, name, step)
	}
	steps, failures := removeAll(ctx, cell, saves, Abandon)
	return steps, client.WrapError(errors.Join(failures...), "%s", op)
}

// abandonFunc decides whether an unpublished save that is buffered is given up, and does so.
type abandonFunc func(ctx context.Context, cell *client.Cell, id string) error

// removeAll removes saves, oldest first, and goes on after a failure.
func removeAll(ctx context.Context, cell *client.Cell, saves []*storedSave, abandon abandonFunc) (steps []int64, failures []error) {
	steps = []int64{}
	blocked := map[int64]bool{} // steps whose replaced save would be listed again if the newer one went
	for _, s := range slices.Backward(saves) {
		if blocked[s.step] && s.published {
			continue
		}
		switch err := s.remove(ctx, cell, abandon); {
		case err != nil:
			failures = append(failures, err)
			blocked[s.step] = blocked[s.step] || s.published
		case s.listed:
			steps = append(steps, s.step)
		}
	}
	return steps, failures
}

// remove frees a save. It leaves alone one that was unpublished at the scan and is not dead.
func (s *storedSave) remove(ctx context.Context, cell *client.Cell, abandon abandonFunc) error {
	if s.published {
		// Checking first keeps the checkpoint listed for the other ranks of a load.
		if err := s.checkNotLoading(ctx, cell); err != nil {
			return err
		}
		if err := Abandon(ctx, cell, s.id); err != nil { // or a late rank would publish it again
			return err
		}
		if err := unpublish(ctx, cell, s.id); err != nil {
			return err
		}
	} else if err := abandon(ctx, cell, s.id); err != nil {
		return err
	} else if state, err := StateOf(ctx, cell, s.id); state != Gone || err != nil { // the scan is not atomic
		return err
	}
	if err := s.checkNotLoading(ctx, cell); err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(removeConcurrency)
	for _, name := range s.ranks {
		group.Go(func() error { return purge(ctx, cell, name) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// A coordinator that has just published may still hold the lease. Its save is dead now.
	if err := cell.RemoveVolume(ctx, s.id, true); !errors.Is(err, client.ErrLeaseHeld) {
		return ignoreNotFound(err)
	}
	return nil
}

func (s *storedSave) checkNotLoading(ctx context.Context, cell *client.Cell) error {
	info, err := cell.Snapshot(ctx, s.id+manifestSuffix)
	if err == nil && info.Open {
		return &client.Error{Op: fmt.Sprintf("step %d", s.step), Kind: client.ErrBusy, Cause: errLoading, Hint: "retry when the load has ended"}
	}
	return ignoreNotFound(err)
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
