package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

// CreateCheckpoint archives all ranks and the metadata of a step of a run, or of
// checkpoint.Latest. The archive's name is RUN@step-N. Errors are those of Create.
func (s *Store) CreateCheckpoint(ctx context.Context, cell *client.Cell, run string, step int64, o CreateOptions) (Result, error) {
	c, err := checkpoint.Open(ctx, cell, run, step) // it is not pruned while it is open
	if err != nil {
		return Result{}, err
	}
	defer c.Close()
	var record repo.Record
	var result Result
	src, err := checkpointSource(ctx, cell, c)
	if err == nil {
		record, result, err = s.create(ctx, src, o)
	}
	if err == nil {
		s.recordVersions(ctx, src, record, &result)
	}
	return result, errs.Wrap(err, "archive checkpoint %s step %d", c.Run, c.Step)
}

func checkpointSource(ctx context.Context, cell *client.Cell, c *checkpoint.Checkpoint) (*source, error) {
	metadata, offset := c.MetadataLocation()
	snapshot, err := cell.Snapshot(ctx, metadata)
	if err != nil {
		return nil, err
	}
	about := &format.Checkpoint{Step: c.Step, MetadataOffset: offset, MetadataBytes: c.MetadataBytes}
	src := &source{cell: cell, snapshots: []string{metadata}, manifest: format.Manifest{Kind: format.KindCheckpoint, TakenAt: c.CreatedAt, Origin: originOf(cell, snapshot), Checkpoint: about}}
	for _, rank := range c.Ranks {
		src.snapshots, about.RankBytes = append(src.snapshots, rank.Snapshot), append(about.RankBytes, rank.Bytes)
		src.bytes += rank.Bytes
	}
	src.manifest.Setback, err = checkpointSetback(ctx, cell, c, snapshot.ID)
	if err != nil {
		return nil, err
	}
	src.name, err = parseName(c.Run + "@" + format.StepName(c.Step))
	return src, err
}

// restoreCheckpoint saves a checkpoint at its original place in the run's order. If it fails, the run's
// next save frees what it wrote.
func (j *restorer) restoreCheckpoint(ctx context.Context, result *Result) error {
	r, m, cell, to, o := j.repo, j.manifest, j.cell, j.to, j.o
	run, about := headOf(to), m.Checkpoint
	if to.Snapshot != format.StepName(about.Step) || o.K != 0 || o.Tier != "" && o.Tier != layout.Tier(0).String() {
		return errs.New(errs.InvalidArgument, "", "a checkpoint keeps its step, and has the cell's default geometry and tier").WithHint("give only the run, as in --as %s", run)
	}
	metadata, err := transfer.ReadMetadata(ctx, r, m)
	if err != nil {
		return err
	}
	if existing, err := checkpoint.Open(ctx, cell, run, about.Step); err == nil {
		defer existing.Close()
		result.Existed, result.Transferred = true, 0
		return compareCheckpoint(ctx, r, m, metadata, cell, existing, o)
	} else if !errors.Is(err, errs.NotFound) {
		return err
	}
	meter := &meter{report: o.Progress, phase: "restoring", total: contentOf(m.Images[1:])}
	place := checkpoint.Place{Cell: m.Origin.Cell, Rank: int64(m.Origin.Snapshot - m.Setback), SavedAt: m.TakenAt}
	save := checkpoint.BeginOptions{By: j.caller, Place: cmp.Or(j.place, place)}
	return transfer.SaveCheckpoint(ctx, r, m, metadata, cell, run, save, o.Class, meter.add)
}

// compareCheckpoint fails unless a checkpoint in the cell has an archive's data and metadata.
func compareCheckpoint(ctx context.Context, r repo.Repo, m *format.Manifest, metadata []byte, cell *client.Cell, c *checkpoint.Checkpoint, o RestoreOptions) error {
	differs := errs.New(errs.AlreadyExists, "", "the run %s has a checkpoint of step %d with other data", c.Run, c.Step).WithHint("restore it into another run with --as")
	stored := make([]byte, c.MetadataBytes)
	if err := c.ReadMetadata(ctx, stored); err != nil {
		return err
	}
	src, sizes := &source{cell: cell}, []int64{}
	for _, rank := range c.Ranks {
		src.snapshots, sizes = append(src.snapshots, rank.Snapshot), append(sizes, rank.Bytes)
	}
	if !bytes.Equal(stored, metadata) || !slices.Equal(sizes, m.Checkpoint.RankBytes) {
		return differs
	}
	images, err := src.images(ctx, r, nil, nil, CreateOptions{Class: o.Class, Progress: o.Progress})
	for rank, image := range images {
		if sizes[rank] > 0 && image.Digest != m.Images[rank+1].Digest {
			return differs
		}
	}
	return err
}

// Checkpoint is an archived checkpoint.
type Checkpoint struct {
	Info
	Metadata  []byte
	RankBytes []int64
	Ranks     []*Reader // by rank; each may be longer than its RankBytes
}

// OpenCheckpoint opens RUN@step-N for reading without a cell. Errors: ErrInvalidArgument (the archive is
// not a checkpoint), and those of Verify.
func (s *Store) OpenCheckpoint(ctx context.Context, name string) (*Checkpoint, error) {
	record, err := s.lookUp(ctx, name)
	if err == nil && record.Manifest.Checkpoint == nil {
		err = errs.New(errs.InvalidArgument, "", "it is no checkpoint")
	}
	if err != nil {
		return nil, errs.Wrap(err, "open archive %s", name)
	}
	c := &Checkpoint{Info: record.info(), RankBytes: record.Manifest.Checkpoint.RankBytes}
	for _, image := range record.Manifest.Images[1:] {
		c.Ranks = append(c.Ranks, &Reader{transfer.Reader{Repo: s.repo(record.name), Image: image}})
	}
	c.Metadata, err = transfer.ReadMetadata(ctx, s.repo(record.name), record.Manifest)
	return c, errs.Wrap(err, "open archive %s", name)
}
