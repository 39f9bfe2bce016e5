package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"strake/client"
	"strake/client/archive/internal/transfer"
	"strake/internal/errs"
	"strake/internal/layout"
)

// salvagedSuffix keeps a copy with gaps from being mistaken for the original.
const salvagedSuffix = ".salvaged"

// Salvaged is the result of Salvage.
type Salvaged struct {
	Result
	// Unreadable lists the ranges that were replaced by zeros, in ascending order.
	Unreadable []client.Span `json:"unreadable,omitempty"`
	// LostFiles lists the paths that were left out of a restored file system.
	LostFiles []string `json:"lost_files,omitempty"`
}

// Salvage is Restore for a damaged archive of a snapshot or a tag. It reads the archive twice.
// Unreadable ranges become zeros and do not cause an error. If there are any, ".salvaged" is appended to
// the snapshot's name, unless o.As names a snapshot.
//
// Errors: ErrCorrupt (the manifest or all data is lost), and those of Restore.
func (s *Store) Salvage(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (Salvaged, error) {
	result, err := s.salvage(ctx, cell, name, o)
	if errors.Is(err, errs.Corrupt) {
		err = &errs.Error{Kind: errs.Corrupt, Cause: err, Hint: "recover the object from the bucket's versions or a replica, or use another archive"}
	}
	return result, errs.Wrap(err, "salvage %s", name)
}

func (s *Store) salvage(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (Salvaged, error) {
	o.Full = true
	job, err := s.newRestorer(ctx, cell, name, o)
	if err != nil {
		return Salvaged{}, err
	}
	if job.manifest.Checkpoint != nil {
		return Salvaged{}, errs.New(errs.InvalidArgument, "", "a checkpoint cannot be salvaged, because jobs would resume from its zeros").
			WithHint("restore it, or an earlier step, without --salvage")
	}
	if job.manifest.FileSystem != nil {
		out := Salvaged{Result: job.result()}
		out.LostFiles, err = job.restoreFileSystem(job.withTenant(ctx), true, &out.Result)
		return out, err
	}
	image := &job.manifest.Images[0]
	found, err := transfer.SurveyImage(ctx, job.repo, *image, (&meter{report: o.Progress, phase: "verifying", total: image.Content}).add)
	if err != nil {
		return Salvaged{}, err
	}
	if len(found.Lost) > 0 && found.Intact.Content == 0 {
		return Salvaged{}, errs.Wrap(found.Damage, "no data is readable")
	}
	if len(found.Lost) > 0 {
		job.markSalvaged()
	}
	*image, job.read = found.Intact, (&transfer.Survey{Repo: job.repo, Intact: found.Intact}).Fetch
	result, err := job.restore(ctx)
	return Salvaged{Result: result, Unreadable: found.Lost}, err
}

func (j *restorer) markSalvaged() {
	if !strings.Contains(j.o.As, "@") {
		j.to.Snapshot = fmt.Sprintf("%.*s%s", layout.MaxName-len(salvagedSuffix), j.to.Snapshot, salvagedSuffix)
	}
}
