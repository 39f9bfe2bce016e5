package archivecmd

import (
	"context"
	"errors"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
)

const (
	// optionalCellTimeout is how long a command waits for the cell if it can also run without one.
	optionalCellTimeout = 5 * time.Second
	// reportTimeout bounds the report of a removal, which is made even if the command has been interrupted.
	reportTimeout = 30 * time.Second
)

// withCellIfAny runs f once. If the cell does not answer, f gets nil and the reason instead.
func (a *app) withCellIfAny(ctx context.Context, f func(cell *client.Cell, dialErr error) error) (result error) {
	dialing, cancel := context.WithCancel(ctx)
	defer cancel()
	timer, answered := time.AfterFunc(optionalCellTimeout, cancel), false
	defer timer.Stop()
	err := a.WithCell(dialing, func(_ context.Context, cell *client.Cell) error {
		answered = timer.Stop()
		if answered {
			result = f(cell, nil)
		}
		return nil
	})
	if answered {
		return result // a failure to close the session changes nothing
	} else if dialing.Err() != nil && ctx.Err() == nil {
		err = errs.New(errs.Unavailable, "", "the cell did not answer within %s", optionalCellTimeout)
	}
	return f(nil, err)
}

// isCellOf reports whether an archive came from a cell, which may be nil. An archive that does not name its
// cell matches any cell.
func isCellOf(cell *client.Cell, a archive.Info) bool {
	return cell != nil && (a.Cell == "" || a.Cell == cell.ID())
}

// removeArchive is Store.Remove, and also reports whether the archive is gone. It can be gone after an error, with its space still in use.
func removeArchive(ctx context.Context, store *archive.Store, name string, o archive.RemoveOptions) (_ archive.Removal, gone bool, _ error) {
	r, err := store.Remove(ctx, name, o)
	if err == nil || errors.Is(err, errs.NotFound) || errors.Is(err, errs.InvalidArgument) {
		return r, err == nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), optionalCellTimeout)
	defer cancel()
	left, unlisted := store.List(ctx, name)
	return r, unlisted == nil && len(left) == 0, err
}

// recordRemoval reports an archive's removal to its cell, or else prints why it could not. cell and dialErr
// are from withCellIfAny.
func (a *app) recordRemoval(ctx context.Context, cell *client.Cell, dialErr error, removed archive.Info, reason string) {
	err := dialErr
	if isCellOf(cell, removed) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		defer cancel()
		err = cell.ReportArchiveRemoval(ctx, qualified(removed.Name), reason)
	} else if cell != nil {
		err = errs.New(errs.Conflict, "", "it came from cell %s, and this is cell %s", removed.Cell, cell.ID())
	}
	if err != nil {
		a.NewNotes().Add("the cell has no event for the removal of " + removed.Name + ": " + err.Error())
	}
}
