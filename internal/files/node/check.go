package node

import (
	"context"

	"strake/internal/files/fsck"
)

// Check is fsck.Check for a snapshot, a salvage or a frozen file system.
func (fs *FS) Check(ctx context.Context, data bool, progress func(bytes int64)) (fsck.Report, error) {
	usage, err := fs.Usage(ctx)
	if err != nil {
		return fsck.Report{}, err
	}
	source := fsck.Source{Index: fs.snapshot, Names: usage.Names, WithVolume: fs.volumes.With, Log: fs.cfg.Log}
	source.Learn = fs.volumes.Learn
	if fs.salvaged != nil {
		source.Salvaged, source.Damage = fs.salvaged.Salvaged, fs.IndexDamage()
	}
	return fsck.Check(ctx, source, data, progress)
}
