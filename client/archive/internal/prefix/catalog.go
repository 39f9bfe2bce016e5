package prefix

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (p Prefix) catalogKey(n layout.VolumeName) string {
	return p.Dir + n.Tenant + "/_versions/" + n.Volume
}

// Catalog returns the catalog of a name. It is empty if the object is missing or damaged, or if the S3
// credentials may not read it.
func (p Prefix) Catalog(ctx context.Context, n layout.VolumeName) (c versions.Catalog, err error) {
	err = p.read(ctx, p.catalogKey(n), func(data []byte) (err error) {
		c, err = versions.DecodeCatalog(data)
		return err
	})
	if repo.IsUnreadable(err) || errors.Is(err, errs.PermissionDenied) {
		return versions.Catalog{}, nil
	}
	return c, err
}

// RecordTags brings a volume's part of its catalog up to date. seen is the ID of any snapshot that the cell has had, or 0.
func (p Prefix) RecordTags(ctx context.Context, cell *client.Cell, n layout.VolumeName, seen uint64) error {
	n.Snapshot = ""
	return p.updateCatalog(ctx, cell, n, func(c *versions.Catalog, roots []repo.Root) error {
		volume, err := cell.Volume(ctx, n.String())
		var tags []client.SnapshotInfo
		if err == nil {
			tags, err = Snapshots(ctx, cell, n.String(), true)
		}
		if errors.Is(err, errs.NotFound) { // The volume list records a renamed or removed volume.
			return nil
		} else if err != nil {
			return err
		}
		known := map[uint64]versions.Tag{}
		for _, t := range c.Volume.Tags {
			known[t.ID] = t
		}
		c.Volume = versions.Volume{IDs: IDsOf(volume), Highest: max(c.Volume.Highest, seen)}
		for _, tag := range tags {
			entry := known[tag.ID]
			if entry.Archive == (versions.ID{}) {
				if entry, err = p.matchTag(ctx, n, roots, c.Cell, tag); err != nil {
					return err
				}
			}
			entry.Evicted = tag.Evicted != nil
			c.Volume.Tags, c.Volume.Highest = append(c.Volume.Tags, entry), max(c.Volume.Highest, tag.ID)
		}
		return nil
	})
}

// matchTag compares a tag with the archives that may have its name.
func (p Prefix) matchTag(ctx context.Context, n layout.VolumeName, roots []repo.Root, cell string, tag client.SnapshotInfo) (versions.Tag, error) {
	_, name, _ := strings.Cut(tag.Name, "@")
	records, err := p.Repo(n).Load(ctx, slices.DeleteFunc(slices.Clone(roots), func(r repo.Root) bool { return r.Draft || !versions.MayStore(r.Snapshot, name) }))
	entry, allDiffer := versions.Tag{ID: tag.ID}, len(records) > 0 && tag.DigestVersion == 2
	for _, r := range records {
		if r.Err != nil {
			allDiffer = false
			continue
		}
		a, image := versions.Summarize(n.Volume, r.Stored(), r.Manifest), r.Manifest.Images[0]
		switch {
		case a.ID() == versions.ID{Cell: cell, Snapshot: tag.ID}:
			return versions.Tag{ID: tag.ID, Name: name, Archive: a.ID()}, err
		case cmp.Or(a.Source, a.Stored) != name:
		case r.Manifest.Encrypted != nil:
			allDiffer = false
		case image.Digest.String() == tag.Digest && image.Size == tag.Size:
			entry.Name, entry.Archive = name, a.ID()
		}
	}
	if allDiffer {
		entry.Name = name
	}
	return entry, err
}

// RecordSaves is like RecordTags, but for a run. saves lists the run's checkpoints, oldest first.
func (p Prefix) RecordSaves(ctx context.Context, cell *client.Cell, n layout.VolumeName, saves []checkpoint.Info, seen uint64) error {
	return p.updateCatalog(ctx, cell, n, func(c *versions.Catalog, roots []repo.Root) error {
		recorded := c.Run.Saves
		c.Run = versions.Run{Highest: max(c.Run.Highest, seen)}
		for i, s := range saves {
			// Without its manifest, a save keeps its recorded time. A standby would otherwise remove its intact copy.
			if old := slices.IndexFunc(recorded, func(r versions.Save) bool { return r.Step == s.Step }); old >= 0 && s.CreatedAt.IsZero() {
				s.CreatedAt = recorded[old].TakenAt
			}
			name := format.StepName(s.Step)
			if slices.ContainsFunc(roots, func(r repo.Root) bool { return r.Snapshot == name }) {
				c.Run.Saves = append(c.Run.Saves, versions.Save{Step: s.Step, TakenAt: s.CreatedAt, Held: s.Held, Latest: i == len(saves)-1})
			}
		}
		return nil
	})
}

// updateCatalog applies a change to a catalog. Like UpdateList, it checks again after writing. A catalog
// belongs to the cell that wrote the last archive.
func (p Prefix) updateCatalog(ctx context.Context, cell *client.Cell, n layout.VolumeName, change func(*versions.Catalog, []repo.Root) error) error {
	if cell.Tenant() != "" && cell.Tenant() != n.Tenant { // Another tenant's client sees only shared tags.
		return nil
	}
	for range maxListWrites {
		stored, err := p.Catalog(ctx, n)
		if err != nil {
			return err
		}
		roots, err := p.Repo(n).Roots(ctx)
		if err != nil {
			return err
		}
		last, err := p.Repo(n).NewestOf(ctx, roots)
		if last == nil || last.Manifest.Origin.Cell != cell.ID() {
			return err
		}
		next := stored
		if stored.Cell != cell.ID() {
			next = versions.Catalog{Cell: cell.ID()}
		}
		isLost, err := p.HasLost(ctx, n, next, roots)
		if !isLost {
			next.Last = versions.Manifest{ID: last.ID, Name: last.Snapshot}
		}
		if err := cmp.Or(err, change(&next, roots)); err != nil || bytes.Equal(next.Encode(), stored.Encode()) {
			return err
		}
		next.At = time.Now().UTC()
		if err := p.putCatalog(ctx, n, next); err != nil {
			return err
		}
	}
	return nil
}

// putCatalog writes a catalog. It ignores the refusal if the S3 credentials may write only archives.
func (p Prefix) putCatalog(ctx context.Context, n layout.VolumeName, c versions.Catalog) error {
	if err := p.Objects.Put(ctx, p.catalogKey(n), c.Encode()); !errors.Is(err, errs.PermissionDenied) {
		return err
	}
	return nil
}

// Snapshots lists all snapshots and tags of a volume, or only its tags, oldest first.
func Snapshots(ctx context.Context, cell *client.Cell, volume string, onlyTags bool) (list []client.SnapshotInfo, _ error) {
	for after := uint64(0); ; {
		page, next, err := cell.Snapshots(ctx, volume, after, 0, onlyTags)
		list, after = append(list, page...), next
		if err != nil || next == 0 {
			return list, err
		}
	}
}
