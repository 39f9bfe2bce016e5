package node

import (
	"context"

	"strake/internal/files"
	"strake/internal/files/journal"
	"strake/internal/files/names"
)

// UsageBelow is names.View.UsageBelow. The FS must be a snapshot, or frozen.
func (fs *FS) UsageBelow(top files.Inode, depth int) names.TreeUsage {
	return fs.snapshot.UsageBelow(top, depth)
}

// progressReader serves Config.IndexProgress.
type progressReader struct {
	journal.Reader
	progress func(bytes int64) // may be nil
}

// ReadAt implements journal.Reader.
func (r progressReader) ReadAt(ctx context.Context, p []byte, off int64) error {
	err := r.Reader.ReadAt(ctx, p, off)
	if err == nil && r.progress != nil {
		r.progress(int64(len(p)))
	}
	return err
}
