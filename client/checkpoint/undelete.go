package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/client"
)

// Removed describes a checkpoint that Undelete can restore.
type Removed struct {
	Run         string    `json:"run"` // shortened as in the ID, unless ListRemoved was given the run
	Step        int64     `json:"step"`
	ID          string    `json:"id"`
	RemovedAt   time.Time `json:"removed_at"`
	StoredBytes uint64    `json:"stored_bytes"` // parity included
}

// removedSave is a save that has removed volumes.
type removedSave struct {
	Removed
	manifest uint64 // the ID of its manifest volume, if that volume is removed
	ranks    []client.VolumeInfo
}

// scanRemoved returns the removed saves of a run, or of all runs, in the order in which they began.
func scanRemoved(ctx context.Context, cell *client.Cell, op, name string) ([]*removedSave, error) {
	var tenant, prefix string
	if name != "" {
		r, err := parseRun(op, cell.Tenant(), name)
		if err != nil {
			return nil, err
		}
		tenant, prefix, name = r.Tenant, r.prefix(), r.String()
	}
	volumes, err := cell.Volumes(ctx, tenant, true)
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	byID := map[string]*removedSave{}
	for _, v := range volumes {
		n, ok := parseVolume(v.Name)
		if !ok || prefix != "" && n.prefix != prefix {
			continue
		}
		slash := strings.Index(n.prefix, "/") + 1
		run := cmp.Or(name, n.prefix[:slash]+strings.TrimPrefix(n.prefix[slash:], "ckpt."))
		s := cmp.Or(byID[n.id], &removedSave{Removed: Removed{Run: run, Step: n.step, ID: n.id, RemovedAt: v.RemovedAt}})
		byID[n.id], s.StoredBytes = s, s.StoredBytes+v.StoredBytes
		if n.isRank {
			s.ranks = append(s.ranks, v)
		} else {
			s.manifest, s.RemovedAt = v.ID, v.RemovedAt
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *removedSave) int {
		return cmp.Or(cmp.Compare(a.manifest, b.manifest), cmp.Compare(a.ID, b.ID))
	}), nil
}

// ListRemoved returns the checkpoints of a run that Undelete can restore, oldest first. If name
// is empty, it returns those of all runs.
func ListRemoved(ctx context.Context, cell *client.Cell, name string) ([]Removed, error) {
	saves, err := scanRemoved(ctx, cell, "list removed checkpoints", name)
	list := []Removed{}
	for _, s := range saves {
		list = append(list, s.Removed)
	}
	return list, err
}

func findRemoved(ctx context.Context, cell *client.Cell, op, name, id string) (*removedSave, error) {
	saves, err := scanRemoved(ctx, cell, op, name)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(saves, func(s *removedSave) bool { return s.ID == id }); i >= 0 {
		return saves[i], nil
	}
	return nil, client.NewError(client.ErrNotFound, op, "the run has no removed checkpoint %s", id).
		WithHint("list them with `strake checkpoint ls %s --removed`", name)
}

// Undelete restores a checkpoint of a run that ListRemoved returns, at its old place in the
// run's order. If the step has been saved again, it fails with ErrExists, unless replace is set:
// the restored checkpoint then replaces the newer one, which is removed and can be undeleted in turn. After
// an interruption, call it again. Other errors: ErrNotFound, ErrBusy, ErrNoSpace.
func Undelete(ctx context.Context, cell *client.Cell, name, id string, replace bool) error {
	op := "undelete checkpoint " + name
	s, err := findRemoved(ctx, cell, op, name, id)
	if err != nil {
		return err
	}
	op = fmt.Sprintf("%s step %d", op, s.Step)
	if _, err := cell.Volume(ctx, id); s.manifest == 0 && err != nil { // it has just been purged
		return client.WrapError(err, "%s", op)
	}
	saves, err := scanRun(ctx, cell, op, name)
	if err != nil {
		return err
	}
	saves = slices.DeleteFunc(saves, func(other *storedSave) bool { return !other.published || other.step != s.Step || other.id == id })
	if len(saves) > 0 && !replace {
		return client.NewError(client.ErrExists, op, "the step has been saved again").WithHint("add --replace; the other save can then be undeleted in turn")
	}
	r := remover{cell: cell, run: name}
	if _, failures := r.removeAll(ctx, saves); len(failures) > 0 {
		return client.WrapError(errors.Join(failures...), "%s", op)
	}
	return client.WrapError(s.restore(ctx, cell), "%s", op)
}

// restore undeletes the manifest volume last, because that makes the checkpoint visible.
func (s *removedSave) restore(ctx context.Context, cell *client.Cell) error {
	err := inParallel(s.ranks, func(v client.VolumeInfo) error {
		_, err := cell.UndeleteVolume(ctx, v.Name, 0)
		return err
	})
	if err == nil && s.manifest != 0 {
		_, err = cell.UndeleteVolume(ctx, s.ID, 0)
	}
	if err != nil {
		return err
	}
	c, err := OpenID(ctx, cell, s.ID)
	if err != nil {
		return err
	}
	if err := errors.Join(c.checkRanks(ctx, cell), c.Close()); err != nil {
		return &client.Error{Op: "check its ranks", Kind: client.ErrConflict, Cause: err, Hint: "a save of the run may have removed it again; repeat the command"}
	}
	return nil
}

// Purge permanently frees a checkpoint of a run that ListRemoved returns. Error: ErrNotFound.
func Purge(ctx context.Context, cell *client.Cell, name, id string) error {
	op := "purge checkpoint " + name
	s, err := findRemoved(ctx, cell, op, name, id)
	if err != nil {
		return err
	}
	if s.manifest != 0 { // first, so that no part of a checkpoint is ever restored
		_, err = cell.PurgeVolume(ctx, s.ID, s.manifest)
	}
	if err == nil {
		err = inParallel(s.ranks, func(v client.VolumeInfo) error {
			_, err := cell.PurgeVolume(ctx, v.Name, v.ID)
			return ignoreNotFound(err)
		})
	}
	return client.WrapError(err, "%s", op)
}
