package node

import (
	"context"

	"strake/files"
	"strake/files/fsck"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// This file has the calls of a node that holds the index in its own memory.

// indexName returns the name under which the cell opens the index volume, or its snapshot.
func (fs *FS) indexName(info *filespb.FileSystem) string {
	name := info.Tenant + "/" + info.Name
	if fs.cfg.Name.Snapshot != "" {
		name += "@" + fs.cfg.Name.Snapshot
	}
	return name
}

func settingsOf(info *filespb.FileSystem) names.Settings {
	return names.Settings{Bytes: info.SizeBytes, Cache: info.Cache}
}

func (fs *FS) loadIndex(ctx context.Context, info *filespb.FileSystem) error {
	volume, err := fs.volumes.Open(ctx, fs.indexName(info), files.OpenOptions{})
	if err == nil {
		fs.snapshot, err = loadLocalIndex(ctx, volume, settingsOf(info), fs.cfg.IndexProgress)
	}
	if err == nil {
		fs.conn.UseIndex(fs.snapshot.View)
	}
	if files.Damaged(err) {
		return files.IndexDamaged(fs.cfg.Name.String(), err)
	}
	return err
}

func (fs *FS) salvageIndex(ctx context.Context, info *filespb.FileSystem) error {
	remains, err := fs.cfg.Cell.OpenRemains(ctx, fs.indexName(info))
	if err == nil {
		fs.snapshot, err = salvageLocalIndex(ctx, remains, settingsOf(info))
	}
	if err == nil {
		fs.conn.UseIndex(fs.snapshot.View)
	}
	return errs.Wrap(err, "salvage the index")
}

// IndexDamage describes what a salvage could not read of the index. It is empty if nothing is missing, or
// if the FS was not opened with Config.Salvage.
func (fs *FS) IndexDamage() string {
	if fs.snapshot == nil {
		return ""
	}
	return fs.snapshot.Damage()
}

// UsageBelow is names.View.UsageBelow. The FS must be a snapshot, or frozen.
func (fs *FS) UsageBelow(top files.Inode, depth int) names.TreeUsage {
	return fs.snapshot.UsageBelow(top, depth)
}

// Check is fsck.Check for a snapshot, a salvage or a frozen file system.
func (fs *FS) Check(ctx context.Context, data bool, progress func(bytes int64)) (fsck.Report, error) {
	usage, err := fs.Usage(ctx)
	if err != nil {
		return fsck.Report{}, err
	}
	source := fsck.Source{
		Index: fs.snapshot.View, Names: usage.Names, Salvaged: fs.snapshot.Salvaged, Damage: fs.snapshot.Damage(),
		Learn: fs.volumes.Learn, WithVolume: fs.volumes.With, Log: fs.cfg.Log,
	}
	return fsck.Check(ctx, source, data, progress)
}
