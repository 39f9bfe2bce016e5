package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"strake/client"
	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// RemoveOptions configure Remove. The zero value refuses every archive that a tag was evicted to.
type RemoveOptions struct {
	// WithCell runs f with a cell. It is called only if a tag was evicted to the archive, to ask the cell
	// whether the tag is still evicted.
	WithCell func(ctx context.Context, f func(context.Context, *client.Cell) error) error
	// Force removes the archive without asking. An evicted tag's data is then lost.
	Force bool
}

// InCell returns the options that ask a cell that is already connected.
func InCell(cell *client.Cell) RemoveOptions {
	return RemoveOptions{WithCell: func(ctx context.Context, f func(context.Context, *client.Cell) error) error { return f(ctx, cell) }}
}

// Removal is the result of Remove.
type Removal struct {
	Name  string `json:"name"`
	Freed int64  `json:"freed_bytes"` // the bytes that no other archive shares
}

// Remove removes an archive, complete or not, and deletes the objects that no other archive
// needs. If an earlier call was interrupted, it deletes the leftovers and returns ErrNotFound.
// If a later tag has reused the name, Remove refuses it, and each archive is removed by the name that List gives it.
//
// Errors: ErrConflict (the name was reused), ErrBusy (an evicted tag needs it), ErrNotFound, and those of package s3.
func (s *Store) Remove(ctx context.Context, name string, o RemoveOptions) (Removal, error) {
	n, err := parseName(name)
	var d *directory
	if err == nil {
		d, err = s.readDirectory(ctx, n)
	}
	if err == nil {
		err = checkUnambiguous(d.list(n.Snapshot))
	}
	if err != nil {
		return Removal{Name: n.String()}, errs.Wrap(err, "remove archive %s", name)
	}
	stored := n
	stored.Snapshot = d.resolveListed(n.Snapshot)
	removal, err := s.remove(ctx, stored, o, func() error { return nil })
	removal.Name = n.String()
	return removal, err
}

// checkUnambiguous fails if List has found two archives for one snapshot's name.
func checkUnambiguous(list []Info) error {
	if len(list) < 2 {
		return nil
	}
	return errs.New(errs.Conflict, "", "the name was used for two versions").
		WithHint("write %s for the earlier one, or %s for the one that a restore reads", list[0].Name, list[1].Name)
}

// remove implements Remove. It calls unlisted as soon as the archive is gone, which may be long before its
// space is freed.
func (s *Store) remove(ctx context.Context, n layout.VolumeName, o RemoveOptions, unlisted func() error) (Removal, error) {
	err := s.unlist(ctx, n, o)
	if err == nil {
		err = unlisted()
	}
	removal := Removal{Name: n.String()}
	if err == nil || errors.Is(err, errNoArchive) {
		var sweepErr error
		removal.Freed, sweepErr = s.repo(n).Sweep(ctx)
		_ = s.root().Tidy(ctx, n) // a failure leaves only small, harmless objects
		if err == nil && sweepErr != nil {
			hint := "fix the cause or remove the damaged archive; the next removal of an archive of this volume frees the rest"
			if errors.Is(sweepErr, crypt.ErrNoKey) {
				hint = "run it again with --encryption-key; if that key is lost, the space is freed when the last archive with that key is removed"
			}
			err = &errs.Error{Kind: errs.KindOf(sweepErr), Message: "it is removed, but not all its space is freed", Cause: sweepErr, Hint: hint}
		}
	}
	return removal, errs.Wrap(err, "remove archive %s", n)
}

// unlist deletes the roots of an archive. A hold that appears meanwhile is a root of its own, and
// keeps the data.
func (s *Store) unlist(ctx context.Context, n layout.VolumeName, o RemoveOptions) error {
	r := s.repo(n)
	records, err := r.Named(ctx, n.Snapshot)
	if err != nil {
		return err
	} else if len(records) == 0 {
		return cmp.Or(s.root().ExpectRemoval(ctx, n), s.noArchive())
	}
	for _, record := range records {
		if errors.Is(record.Err, errs.Version) {
			return record.Err
		}
		if record.IsHold() && !record.Draft && !o.Force {
			if err := release(ctx, n, record, o); err != nil {
				return err
			}
		}
	}
	_ = s.root().ExpectRemoval(ctx, n) // A bucket that is full must still allow removals.
	for _, record := range slices.Backward(records) {
		if record.Draft {
			err = r.Abort(ctx, record.Root)
		} else {
			err = r.Remove(ctx, record.Root)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// release gets the cell's promise that no tag is evicted under a hold, and never will be.
func release(ctx context.Context, n layout.VolumeName, record repo.Record, o RemoveOptions) error {
	refusal := &errs.Error{Kind: errs.Busy, Message: "it may hold the only copy of an evicted tag", Cause: record.Err,
		Hint: "name the tag's cell with --cell; if that cell no longer exists, restore the tag and archive it elsewhere before you use --force"}
	if record.Err != nil || record.Manifest.Hold == nil || o.WithCell == nil {
		return refusal
	}
	hold := record.Manifest.Hold
	n.Snapshot = record.Snapshot // A hold's Snapshot is the name of the tag.
	asked := false
	err := o.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		asked = cell.ID() == hold.Cell
		if !asked {
			return nil
		}
		return cell.CancelEviction(ctx, n.Tenant, hold.Tag, hold.Epoch)
	})
	if asked && errors.Is(err, errs.Busy) {
		return errs.New(errs.Busy, "", "it holds the only copy of the evicted tag %s", n).
			WithHint("first run `strake stage %s --wait`, or remove the tag with `strake snapshot rm`; "+
				"if `strake volume ls --removed` lists its volume, undelete that first", n)
	} else if asked {
		return err
	}
	refusal.Message, refusal.Cause = refusal.Message+" of cell "+hold.Cell, err
	return refusal
}
