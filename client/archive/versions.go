package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

// This file records a cell's versions (its snapshots, tags and checkpoints) in a store. Package versions
// interprets the records.

// createVersion archives a snapshot or a tag so that its name resolves to it. If an archive of another version has that name, the new
// one is stored as NAME.ID. If the existing archive has different data, only a policy may do that.
func (s *Store) createVersion(ctx context.Context, src *source, o CreateOptions) (repo.Record, Result, error) {
	d, err := s.readDirectory(ctx, src.name)
	if err != nil {
		return repo.Record{}, Result{}, err
	}
	name, origin, taken := src.name.Snapshot, src.manifest.Origin, map[string]bool{}
	createAs := func(stored string, twin *repo.Record) (repo.Record, Result, error) {
		attempt := *src
		attempt.name.Snapshot, attempt.twin = stored, twin
		record, result, err := s.create(ctx, &attempt, o)
		result.Name = src.name.String()
		return record, result, err
	}
	for _, v := range d.versions {
		if v.ID() == (versions.ID{Cell: origin.Cell, Snapshot: origin.Snapshot}) {
			return createAs(v.Stored, nil)
		}
		taken[v.Listed] = true
	}
	for _, stored := range d.stored {
		taken[stored] = !d.record(stored).Draft
	}
	suffixed, current := versions.Free(name, fmt.Sprint(origin.Snapshot), taken), d.resolveForRead(name)
	switch {
	case !taken[name]:
		return createAs(name, nil)
	case current.Kind != "" && current.Source != name: // The name is taken only as another version's stored name.
		return createAs(suffixed, nil)
	case src.policy != nil && (current.Kind == "" || current.Kind == format.KindSnapshot && current.Origin.Cell == origin.Cell):
		return createAs(suffixed, nil)
	}
	record, result, err := createAs(current.Stored, nil)
	if errors.Is(err, errs.AlreadyExists) && src.policy != nil {
		return createAs(suffixed, nil)
	}
	if err != nil || !s.needsOwnManifest(ctx, src, record.Manifest) {
		return record, result, err
	}
	record, _, err = createAs(suffixed, &record)
	return record, result, err
}

// needsOwnManifest reports whether a tag needs its own manifest although an existing archive has the same
// name and data. An archive of another volume cannot represent the tag, because it follows that volume's
// renames and removal. Nor can an archive of a snapshot, because operations that copy all tags would skip
// it.
func (s *Store) needsOwnManifest(ctx context.Context, src *source, m *format.Manifest) bool {
	own, other := src.manifest.Origin, m.Origin
	switch {
	case src.manifest.Kind != format.KindTag:
		return false
	case own.Cell != other.Cell: // A cell that has only restored from the store adds nothing to it.
		return s.root().CheckOwner(ctx, own.Cell, src.name) == nil
	}
	return m.Kind != format.KindTag || own.Volume != other.Volume && own.Family != cmp.Or(other.Family, other.Oldest, other.Volume)
}

// tagSetback returns a tag's setback: the amount that is subtracted from its snapshot ID when archives are
// sorted. It applies if the tag is on another branch, and arrived later than the snapshot from which the
// volume's content descends, as when an old tag is restored. The setback makes the tag sort before that
// snapshot. Staging also moves a tag to another branch, so a tag that may have been evicted gets no
// setback.
func tagSetback(ctx context.Context, cell *client.Cell, v client.VolumeInfo, tag client.SnapshotInfo) (uint64, error) {
	isAncestor := func(s client.SnapshotInfo) bool { return s.VolumeID == v.ID || s.Name == v.Origin }
	if tag.Kind != format.KindTag || tag.EvictionEpoch > 0 || isAncestor(tag) {
		return 0, nil
	}
	list, err := prefix.Snapshots(ctx, cell, v.Name, false)
	for _, s := range slices.Backward(list) {
		if s.ID < tag.ID && isAncestor(s) {
			return tag.ID - s.ID + 1, err
		}
	}
	return 0, err
}

// checkpointSetback returns the setback that sorts a checkpoint before the more recent ones of its run,
// even if those have lower IDs. id is the ID of the snapshot that holds its metadata.
func checkpointSetback(ctx context.Context, cell *client.Cell, c *checkpoint.Checkpoint, id uint64) (setback uint64, _ error) {
	saves, err := checkpoint.List(ctx, cell, c.Run)
	if err != nil {
		return 0, err
	}
	own := slices.IndexFunc(saves, func(s checkpoint.Info) bool { return s.ID == c.ID })
	metadata, _ := c.MetadataLocation()
	for i := own + 1; own >= 0 && i < len(saves); i++ {
		later, err := cell.Snapshot(ctx, saves[i].ID+strings.TrimPrefix(metadata, c.ID))
		if err != nil && errs.KindOf(err) != errs.NotFound { // A save can be unfinished, or freed meanwhile.
			return 0, err
		}
		if err == nil && later.ID < id {
			setback = max(setback, id-later.ID+uint64(i-own))
		}
	}
	return setback, nil
}

// recordVersions updates the store's catalog of the cell's versions, after an archive was made without a
// policy. A failure is only a warning.
func (s *Store) recordVersions(ctx context.Context, src *source, made repo.Record, result *Result) {
	root := s.root()
	root.Known = made
	var seen uint64
	if src.manifest.Origin.Cell == src.cell.ID() {
		seen = src.manifest.Origin.Snapshot
	}
	var err error
	if src.manifest.Checkpoint == nil {
		err = root.RecordTags(ctx, src.cell, src.name, seen)
	} else {
		var saves []checkpoint.Info
		if saves, err = checkpoint.List(ctx, src.cell, headOf(src.name)); err == nil {
			err = root.RecordSaves(ctx, src.cell, src.name, saves, seen)
		}
	}
	if err != nil {
		result.Warning = cmp.Or(result.Warning, "the store was not told which versions have been evicted or removed: "+err.Error())
	}
}

// highestID returns the ID of the cell's newest version among the given archives.
func highestID(list []Info, cell *client.Cell) (id uint64) {
	for _, a := range list {
		if a.Cell == cell.ID() {
			id = max(id, a.origin.Snapshot)
		}
	}
	return id
}

// reportLostManifest runs a policy's work on a directory. If the store had lost the last manifest, the cell
// gets an event once that work has written a new manifest. Until then, the loss is an error.
func (s *Store) reportLostManifest(ctx context.Context, cell *client.Cell, n layout.VolumeName, work func() error) error {
	missing, err := s.root().Lost(ctx, n, true)
	if err != nil {
		return errs.Wrap(err, "list archives")
	}
	failure := work()
	if missing == "" || errs.KindOf(failure).Retryable() {
		return failure
	}
	lost, err := s.root().Lost(ctx, n, false)
	if lost != "" {
		err = prefix.LostError(lost)
	} else if err == nil {
		err = reportRemoval(ctx, cell, missing, "its manifest was missing from the store; the policy archives again what the cell still has")
	}
	return errors.Join(failure, err)
}
