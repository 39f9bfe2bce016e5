package dataset

import (
	"context"
	"errors"
	"slices"

	"strake/client"
	"strake/client/dataset/internal/index"
)

// rewind rolls the volume back to the base, if later imports have overwritten or removed some of
// the base's files. The new version then shares those files with the base instead of storing them
// again. Other versions are tags, which a rollback does not affect.
func (im *importer) rewind(ctx context.Context, tag string) error {
	t, b := im.target, im.base
	if !b.worthRewinding(ctx, t, tag) {
		return nil
	}
	volume := t.vol.Name()
	held, err := t.cell.Volume(ctx, volume)
	if err != nil {
		return err
	}
	if err := t.vol.CloseContext(ctx); err != nil { // A volume with a writer cannot be rolled back.
		return err
	}
	// If the rollback is refused, the import copies the files instead.
	if _, saved, err := t.cell.RollbackVolume(ctx, b.name, false); err == nil {
		dropSaved(ctx, t.cell, saved, held)
	}
	vol, err := t.cell.Open(ctx, volume, client.OpenOptions{Write: true, Class: im.o.Class})
	if err != nil {
		return err
	}
	t.vol = vol
	if err := t.inspect(ctx); err != nil {
		return err
	}
	return b.compare(ctx, t)
}

func (b *base) worthRewinding(ctx context.Context, t *target, tag string) bool {
	// Appending a file changes the block in which the last file ends.
	intact := b.shares(0, b.trailer.FilesEnd-blockSize)
	resumes := t.trailer.State != index.Complete && t.trailer.TagName() == tag
	if !b.inVolume || intact || resumes || t.usesEviction(ctx) {
		return false
	}
	// A snapshot that no import made may have other writes, which inspect would then refuse.
	modified := errors.New("the base was modified")
	return t.cell.Diff(ctx, t.vol.Name()+"@"+b.trailer.TagName(), b.name, func(_, _ int64) error { return modified }) == nil
}

// usesEviction reports whether the dataset's versions get evicted to an archive. A tag cannot be
// evicted while its volume is rolled back to it, so such a dataset is better served by a copy.
func (t *target) usesEviction(ctx context.Context) bool {
	if policy, err := t.cell.Policy(ctx, t.vol.Name()); err == nil && policy.EvictAfter > 0 { // Only administrators see it.
		return true
	}
	return slices.ContainsFunc(t.tags(ctx), func(tag client.SnapshotInfo) bool { return tag.Evicted != nil || tag.EvictionEpoch > 0 })
}

// dropSaved removes the snapshot in which a rollback has saved the volume's content, because it
// would keep the space of removed versions. held describes the volume when the import inspected it
// under its lease. The snapshot stays if another writer has had the volume since.
func dropSaved(ctx context.Context, cell *client.Cell, saved client.SnapshotInfo, held client.VolumeInfo) {
	if saved.Epoch != held.Epoch {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = cell.RemoveSnapshot(ctx, saved.Name) // If it stays, it only takes space.
}
