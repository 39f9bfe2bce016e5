package archive

import (
	"context"
	"errors"
	"strings"

	"strake/client"
	"strake/client/archive/internal/transfer"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/task"
)

// StageOptions configure Stage. With the zero value, Stage asks the cell to stage the tag, and returns at once.
type StageOptions struct {
	// Wait returns only when the tag is on flash.
	Wait bool
	// Local, if not nil, lets this process copy the tag if no policy lets the cell do that.
	// Stage then waits in any case.
	Local    *s3.Config
	Progress Progress
	KeyFile  string // for a local copy, as in Store.UseKeyFile
}

// Staging is the result of Stage.
type Staging struct {
	Name  string `json:"name"`
	Ready bool   `json:"ready"` // the tag is on flash
	// Problem is why the cell's last attempt failed. The cell keeps retrying.
	Problem string `json:"problem,omitempty"`
}

// ErrNoPolicy is the cause of an error of Stage if the cell cannot reach the tag's store.
var ErrNoPolicy = errors.New("no policy gives the cell access to the archive")

// Stage brings an evicted tag back to flash, in the background class. However many processes
// ask, the data is copied once. A snapshot or tag that is on flash is ready at once;
// with Wait or Local, it is an error if the cell has lost its data.
//
// Errors: ErrNotFound, ErrUnavailable with the cause ErrNoPolicy, and those of Store.Restore.
func Stage(ctx context.Context, cell *client.Cell, name string, o StageOptions) (Staging, error) {
	s, err := stage(ctx, cell, name, o)
	return s, errs.Wrap(err, "stage %s", name)
}

func stage(ctx context.Context, cell *client.Cell, name string, o StageOptions) (Staging, error) {
	tag, err := cell.Snapshot(ctx, name)
	if err == nil && tag.Evicted == nil && (o.Wait || o.Local != nil) {
		err = checkReadable(ctx, cell, tag.Name)
	}
	if err != nil || tag.Evicted == nil {
		return Staging{Name: tag.Name, Ready: err == nil}, err
	}
	n, err := parseName(tag.Name)
	if err != nil {
		return Staging{}, err
	}
	status, err := cell.RequestStaging(ctx, tag.Name)
	for ; err == nil && status.Queued && o.Wait; status, err = cell.Staging(ctx, tag.Name) {
		watchScratch(ctx, cell, scratchName(n, tag.Evicted.Digest, tag.Size), tag.Content, o.Progress)
		if err := task.Real.Sleep(ctx, pollInterval); err != nil {
			return Staging{}, errs.Wrap(err, "%s", status.Problem)
		}
	}
	if err != nil || status.Ready || status.Queued {
		return Staging{Name: tag.Name, Ready: status.Ready, Problem: status.Problem}, err
	}
	if isForeign(cell, n) {
		return Staging{}, &errs.Error{Kind: errs.Unavailable, Cause: ErrNoPolicy,
			Hint: "ask its owner, tenant " + n.Tenant + ", to stage it, or an administrator to add a policy for its store"}
	}
	if o.Local == nil {
		return Staging{}, &errs.Error{Kind: errs.Unavailable, Message: tag.Evicted.URL, Cause: ErrNoPolicy,
			Hint: "run `strake stage` with S3 credentials, or have an administrator add a policy for this store with `strake policy set`"}
	}
	store, err := openWithKey(tag.Evicted.URL, *o.Local, o.KeyFile)
	if err != nil {
		return Staging{}, err
	}
	defer store.Close()
	err = store.Stage(ctx, cell, tag.Name, o.Progress)
	return Staging{Name: tag.Name, Ready: err == nil}, err
}

// checkReadable reads a snapshot if the cell has lost some data of its volume.
func checkReadable(ctx context.Context, cell *client.Cell, name string) error {
	head, _, _ := strings.Cut(name, "@")
	if volume, _ := cell.Volume(ctx, head); volume.Lost == "" && volume.Health != "lost" { // the volume of a shared tag is not visible
		return nil
	}
	_, err := readDigest(ctx, cell, name, CreateOptions{})
	return err
}

// Stage copies an evicted tag from this store, or waits for another process that is copying it. Errors are
// those of Restore.
func (s *Store) Stage(ctx context.Context, cell *client.Cell, name string, progress Progress) error {
	err := s.stage(ctx, cell, name, progress)
	if errors.Is(err, errs.Corrupt) {
		return &errs.Error{Kind: errs.Corrupt, Cause: err,
			Hint: "keep the archive, which is the tag's only copy; recover the object from the bucket's versions or a replica, and stage the tag again; " +
				"`strake archive restore --salvage` copies what is intact to a new tag"}
	}
	return err
}

func (s *Store) stage(ctx context.Context, cell *client.Cell, name string, progress Progress) error {
	tag, err := cell.Snapshot(ctx, name)
	if err != nil || tag.Evicted == nil {
		return err
	}
	n, err := parseName(tag.Name)
	if err != nil {
		return err
	}
	record, err := s.findEvicted(ctx, n, tag.Evicted.Digest)
	if err != nil {
		return err
	}
	job := &restorer{repo: s.repo(n), read: transfer.Strictly(s.repo(n)), manifest: record.Manifest, cell: cell, to: n, staging: true, o: RestoreOptions{Class: backgroundClass, Progress: progress}}
	if err := job.run(ctx); err != nil {
		return err
	}
	_ = s.root().RecordTags(ctx, cell, n, 0) // S3 access may be read-only, and the volume's next archive records it too.
	return nil
}
