package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"strake/client"
)

// holder is the holder name under which Hold holds a checkpoint's tag.
const holder = "checkpoint"

// errHeld is the cause of a refusal to remove or replace a held checkpoint.
var errHeld = errors.New("it is held")

// Hold keeps a step of a run, or Latest, from being pruned, replaced or removed until Release.
// It returns the step, and may be repeated. Errors: ErrInvalidArgument, ErrNotFound.
func Hold(ctx context.Context, cell *client.Cell, name string, step int64) (int64, error) {
	op := "hold checkpoint " + name
	for attempt := 1; ; attempt++ {
		saves, err := scanRun(ctx, cell, op, name)
		if err != nil {
			return 0, err
		}
		s := findListed(saves, step)
		if s == nil {
			return 0, notFound(op, name, step)
		}
		if err := s.hold(ctx, cell, name); !errors.Is(err, client.ErrNotFound) || attempt == openAttempts {
			return s.step, client.WrapError(err, "%s", op)
		}
	}
}

// hold returns ErrNotFound if the checkpoint has been removed or replaced since the scan.
func (s *storedSave) hold(ctx context.Context, cell *client.Cell, name string) error {
	if slices.Contains(s.holders, holder) {
		return nil
	}
	if s.holdTag == "" {
		s.holdTag = s.id + heldSuffix
		if _, err := cell.CreateTags(ctx, s.holdTag); err != nil && !errors.Is(err, client.ErrExists) {
			return err
		}
	}
	if _, err := cell.HoldTag(ctx, s.holdTag, holder); err != nil {
		return err
	}
	// This check must come after the hold is placed; see the invariants in the package comment.
	saves, err := scanRun(ctx, cell, "list the run's saves", name)
	if err != nil {
		return err
	}
	if newest := find(saves, func(other *storedSave) bool { return other.published && other.step == s.step }); newest != nil && newest.id == s.id {
		return nil
	}
	if _, err := cell.ReleaseTag(ctx, s.holdTag, holder); err != nil {
		return err
	}
	return client.NewError(client.ErrNotFound, fmt.Sprintf("step %d", s.step), "it has just been removed or replaced")
}

// Release ends the hold on a step of a run, so that the next prune counts it. It may be repeated.
// Errors: ErrInvalidArgument, ErrNotFound, ErrBusy if a user holds one of its tags directly.
func Release(ctx context.Context, cell *client.Cell, name string, step int64) error {
	op := "release checkpoint " + name
	if err := checkStep(op, step); err != nil {
		return err
	}
	saves, err := scanRun(ctx, cell, op, name)
	if err != nil {
		return err
	}
	if find(saves, func(s *storedSave) bool { return s.step == step && (s.listed || s.held()) }) == nil {
		return notFound(op, name, step)
	}
	for _, s := range saves {
		if s.step != step || !s.held() {
			continue
		}
		if s.holdTag != "" {
			if _, err := cell.ReleaseTag(ctx, s.holdTag, holder); err != nil {
				return client.WrapError(err, "%s", op)
			}
		}
		if i := slices.IndexFunc(s.holders, func(by string) bool { return by != holder }); i >= 0 {
			return client.NewError(client.ErrBusy, op, "%s holds a tag of step %d", s.holders[i], step).
				WithHint("find it with `strake tag ls %s`, and use `strake tag release`", s.id)
		}
	}
	return nil
}

// checkNotHeld refuses the save id if another save of its step is held.
func checkNotHeld(saves []*storedSave, run, id string) error {
	own, _ := parseVolume(id) // it is valid
	if s := find(saves, func(s *storedSave) bool { return s.listed && s.held() && s.step == own.step && s.id != id }); s != nil {
		return s.heldError(run)
	}
	return nil
}

func (s *storedSave) heldError(run string) error {
	return &client.Error{Op: fmt.Sprintf("step %d", s.step), Kind: client.ErrBusy, Cause: errHeld,
		Hint: fmt.Sprintf("to remove or replace it, first run `strake checkpoint release %s --step %d`", run, s.step)}
}
