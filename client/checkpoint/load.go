package checkpoint

import (
	"context"
	"errors"
	"fmt"

	"strake/client"
)

// Latest is the step that selects a run's most recent checkpoint: the published one whose
// save was called last. After a run has restarted from an earlier step, that need not be the
// highest step. A copy (see BeginOptions.Place) counts as called when its source was.
const Latest = -1

// openAttempts bounds how often Open retries because newer saves replaced its choice.
const openAttempts = 3

// Checkpoint is an open checkpoint. Until Close, neither Prune nor Remove frees it, so
// the snapshots in Ranks can be opened as they are needed.
type Checkpoint struct {
	Manifest
	volume     *client.Volume
	metadataAt int64
}

// Open opens a step of a run, or Latest. Errors: ErrInvalidArgument, ErrNotFound,
// ErrCorrupt, ErrVersion.
func Open(ctx context.Context, cell *client.Cell, name string, step int64) (*Checkpoint, error) {
	op := "open checkpoint " + name
	for attempt := 1; ; attempt++ {
		saves, err := scanRun(ctx, cell, op, name)
		if err != nil {
			return nil, err
		}
		s := findListed(saves, step)
		if s == nil {
			return nil, notFound(op, name, step)
		}
		c, err := OpenID(ctx, cell, s.id)
		if !errors.Is(err, client.ErrNotFound) || attempt == openAttempts {
			return c, err
		}
	}
}

// OpenID opens a checkpoint by its ID. Errors are those of Open.
func OpenID(ctx context.Context, cell *client.Cell, id string) (*Checkpoint, error) {
	op := "open checkpoint " + id
	if err := checkID(op, id); err != nil {
		return nil, err
	}
	c, err := readManifest(ctx, cell, id+manifestSuffix)
	if err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	// This check must follow the open; see the invariants in the package comment.
	if _, err := cell.Snapshot(ctx, id+publishedSuffix); err != nil {
		return nil, client.WrapError(errors.Join(err, c.Close()), "%s", op)
	}
	loadedRuns.Store(loadedRun{cell.ID(), c.Run}, true)
	return c, nil
}

func readManifest(ctx context.Context, cell *client.Cell, snapshot string) (*Checkpoint, error) {
	volume, err := cell.OpenSnapshot(ctx, snapshot)
	if err != nil {
		return nil, err
	}
	c := &Checkpoint{volume: volume}
	c.Manifest, c.metadataAt, err = decodeManifest(readerAt(func(p []byte, off int64) (int, error) {
		return volume.ReadAtContext(ctx, p, off)
	}))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

type readerAt func(p []byte, off int64) (int, error)

func (f readerAt) ReadAt(p []byte, off int64) (int, error) { return f(p, off) }

// ReadMetadata reads the metadata that was given to Commit. p must be MetadataBytes long.
func (c *Checkpoint) ReadMetadata(ctx context.Context, p []byte) error {
	op := fmt.Sprintf("read the metadata of checkpoint %s step %d", c.Run, c.Step)
	if int64(len(p)) != c.MetadataBytes {
		return client.NewError(client.ErrInvalidArgument, op, "it has %d bytes, not %d", c.MetadataBytes, len(p))
	}
	_, err := c.volume.ReadAtContext(ctx, p, c.metadataAt)
	return client.WrapError(err, "%s", op)
}

// MetadataLocation returns the snapshot that holds the metadata, and its offset there.
func (c *Checkpoint) MetadataLocation() (snapshot string, offset int64) {
	return c.ID + manifestSuffix, c.metadataAt
}

// Close ends the load.
func (c *Checkpoint) Close() error { return c.volume.Close() }

func notFound(op, name string, step int64) error {
	why := "the run has no checkpoints"
	if step >= 0 {
		why = fmt.Sprintf("the run has no checkpoint of step %d", step)
	}
	return client.NewError(client.ErrNotFound, op, "%s", why).WithHint("list the checkpoints with `strake checkpoint ls %s`", name)
}
