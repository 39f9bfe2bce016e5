package archive

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/dataset"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// Eviction is the result of Evict.
type Eviction struct {
	Result
	// HeadEmptied reports that the volume was an idle dataset with this tag's data, and is now empty.
	HeadEmptied bool `json:"head_emptied"`
	// HeadBytes is the data that the volume itself still has on flash. The tag may have shared it.
	HeadBytes int64 `json:"head_bytes"`
}

// Evict archives a tag, verifies the archive, and frees the tag's flash. The tag keeps its name
// and digest, and cannot be read until [Stage] brings it back.
//
// Errors: ErrBusy (the tag is held, open or cloned), ErrInvalidArgument (it is not a tag), and
// those of Create and Verify.
func (s *Store) Evict(ctx context.Context, cell *client.Cell, name string, o CreateOptions) (Eviction, error) {
	e, err := s.evict(ctx, cell, name, o, nil, func() error { return nil })
	return e, errs.Wrap(err, "evict %s", name)
}

// evict implements Evict. It calls confirm after the slow steps, as a last chance to cancel the eviction.
// by is the policy that evicts it, or nil.
func (s *Store) evict(ctx context.Context, cell *client.Cell, name string, o CreateOptions, by *client.Policy, confirm func() error) (e Eviction, _ error) {
	tag, err := awaitEvictable(ctx, cell, name)
	if err != nil {
		return e, err
	}
	src, err := snapshotSource(ctx, cell, tag.Name)
	if err != nil {
		return e, err
	}
	if isForeign(cell, src.name) {
		return e, errs.New(errs.PermissionDenied, "", "only its owner, tenant %s, can evict it", src.name.Tenant)
	}
	if tag.Evicted != nil {
		record, err := s.findEvicted(ctx, src.name, tag.Evicted.Digest)
		if err != nil {
			return e, errs.Wrap(err, "it is already evicted to %s", tag.Evicted.URL)
		}
		e.Result = Result{Info: infoOf(src.name, record), Existed: true}
		e.Name = src.name.String()
		s.recordVersions(ctx, src, record, &e.Result)
		return e, e.measureHead(ctx, cell, src.name)
	}
	src.madeBy(by)
	var record repo.Record
	if record, e.Result, err = s.createVersion(ctx, src, o); err != nil {
		return e, err
	}
	if record, err = hold(ctx, s.repo(src.name), record, src.name.Snapshot, format.Hold{Cell: cell.ID(), Tag: tag.ID, Epoch: tag.EvictionEpoch}); err != nil {
		return e, err
	}
	if err := verify(ctx, s.repo(src.name), record.Manifest, o.Progress); err != nil {
		return e, err
	}
	if _, err := awaitEvictable(ctx, cell, tag.Name); err != nil {
		return e, err
	}
	if err := confirm(); err != nil {
		return e, err
	}
	if e.HeadEmptied, err = emptyDatasetHead(ctx, cell, src.name); err != nil {
		return e, err
	}
	if err := cell.EvictTag(ctx, tag, client.Eviction{URL: s.URL(), Digest: e.Digest}); err != nil {
		return e, err
	}
	s.recordVersions(ctx, src, record, &e.Result)
	return e, e.measureHead(ctx, cell, src.name)
}

// maxOpenPolls is how many polls to wait for a tag to be closed by the server that has just computed its
// digest.
const maxOpenPolls = 5

// awaitEvictable waits for a tag's digest, and fails early if the cell would refuse the eviction anyway.
func awaitEvictable(ctx context.Context, cell *client.Cell, name string) (client.SnapshotInfo, error) {
	for open := 0; ; {
		tag, err := cell.Snapshot(ctx, name)
		switch {
		case err != nil || tag.Evicted != nil:
			return tag, err
		case tag.Kind != format.KindTag:
			return tag, errs.New(errs.InvalidArgument, "", "only tags can be evicted").WithHint("archive it without --evict, then remove it with `strake snapshot rm`")
		case len(tag.Holds) > 0:
			return tag, errs.New(errs.Busy, "", "it is held by %s", tag.Holds[0]).WithHint("release the hold with `strake tag release VOLUME@TAG --by HOLDER`")
		case len(tag.Clones) > 0 && strings.HasPrefix(tag.Name, tag.Clones[0]+"@"):
			return tag, errs.New(errs.Busy, "", "its volume builds on it, after a rollback").
				WithHint("evict or remove the snapshots that were taken since, and run `strake volume flatten %s`", tag.Clones[0])
		case len(tag.Clones) > 0:
			return tag, refuseCloned(ctx, cell, tag.Clones[0])
		case tag.Ready && !tag.Open:
			return tag, nil
		case tag.Ready:
			open++
			if open > maxOpenPolls {
				return tag, errs.New(errs.Busy, "", "it is open").WithHint("stop its readers and unmount it")
			}
		}
		if err := task.Real.Sleep(ctx, pollInterval); err != nil {
			return tag, errs.Wrap(err, "wait for the tag's digest")
		}
	}
}

func refuseCloned(ctx context.Context, cell *client.Cell, clone string) error {
	if v, err := cell.Volume(ctx, clone); errors.Is(err, errs.NotFound) || !v.RemovedAt.IsZero() {
		return errs.New(errs.Busy, "", "its clone %s is removed, but can still be undeleted", clone).
			WithHint("run `strake volume rm %s --now --yes --id ID`, with the ID from `strake volume ls --removed`", clone)
	}
	return errs.New(errs.Busy, "", "the volume %s is a clone of it", clone).WithHint("remove the clone with `strake volume rm --now`, or run `strake volume flatten`")
}

// hold writes a second manifest of an archive, which Remove deletes only with the cell's consent.
func hold(ctx context.Context, r repo.Repo, archive repo.Record, tag string, h format.Hold) (repo.Record, error) {
	if old := archive.Manifest.Hold; old != nil && *old == h {
		return archive, nil
	}
	draft, err := r.Begin(ctx, tag, repo.Plan{Base: &archive, Hold: true})
	if err != nil {
		return repo.Record{}, err
	}
	if draft.Base == nil {
		return repo.Record{}, cmp.Or(draft.Discard(ctx), errs.As(repo.ErrAborted, errs.Conflict, ""))
	}
	m := *archive.Manifest
	m.Hold = &h
	return draft.Commit(ctx, &m)
}

var errDiffers = errors.New("the volume differs from the tag")

// emptyDatasetHead discards the volume's own data if it is a dataset that equals the tag and has
// no writer. The tag still has that data, and the lease keeps other writers out.
func emptyDatasetHead(ctx context.Context, cell *client.Cell, tag layout.VolumeName) (emptied bool, err error) {
	if is, err := isDataset(ctx, cell, tag.String()); !is {
		return false, err
	}
	head, err := cell.Open(ctx, headOf(tag), client.OpenOptions{Write: true, Class: backgroundClass})
	if errors.Is(err, errs.LeaseHeld) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer func() { err = transfer.CloseVolume(ctx, head, err) }()
	if err := cell.Diff(ctx, tag.String(), head.Name(), func(_, _ int64) error { return errDiffers }); err == errDiffers {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if err := head.Discard(ctx, 0, head.Size()); err != nil {
		return false, err
	}
	_, err = head.Clean(ctx) // the segments are then freed with the last snapshot that needs them
	return true, err
}

func isDataset(ctx context.Context, cell *client.Cell, name string) (bool, error) {
	vol, err := cell.OpenSnapshot(ctx, name)
	if err != nil {
		return false, err
	}
	_, err = dataset.Open(ctx, vol, dataset.Options{})
	return err == nil, vol.CloseContext(ctx)
}

func (e *Eviction) measureHead(ctx context.Context, cell *client.Cell, tag layout.VolumeName) error {
	head, err := cell.Open(ctx, headOf(tag), client.OpenOptions{Class: backgroundClass})
	if err != nil {
		return errs.Wrap(err, "it is evicted, but the volume cannot be measured")
	}
	for extent, err := range head.Extents(ctx, 0, head.Size()) {
		e.HeadBytes += extent.Length
		if err != nil {
			return transfer.CloseVolume(ctx, head, err)
		}
	}
	return head.CloseContext(ctx)
}
