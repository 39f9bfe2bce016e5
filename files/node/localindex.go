package node

import (
	"context"
	"fmt"
	"os"

	"strake/files"
	"strake/files/journal"
	"strake/files/names"
	"strake/internal/layout"
)

// This file loads a file system's index into the memory of a node, which can then read it
// without a name server. That serves snapshots, checks and salvages.

// localIndex is an index that does not change. It is safe for concurrent use.
type localIndex struct {
	*names.View
	// Salvaged is nil unless the index comes from salvageLocalIndex.
	Salvaged *names.Salvaged

	damage journal.Damage
	// volume stays open, because an open handle pins the snapshot's data.
	volume interface{ Close(context.Context) error }
}

// loadLocalIndex reads a whole index. It takes over the volume, even if it fails. progress, if not nil, gets the
// size of each read.
func loadLocalIndex(ctx context.Context, volume files.Volume, settings names.Settings, progress func(bytes int64)) (*localIndex, error) {
	x := &localIndex{volume: volume}
	tree, err := journal.Read(ctx, progressReader{volume, progress})
	if err != nil {
		x.Close(ctx)
		return nil, err
	}
	x.View = names.NewView(tree, settings)
	return x, nil
}

// salvageLocalIndex is loadLocalIndex for what is left of a damaged index.
func salvageLocalIndex(ctx context.Context, remains files.Remains, settings names.Settings) (*localIndex, error) {
	x := &localIndex{volume: remains}
	tree, damage, err := journal.Salvage(ctx, remains)
	if err != nil {
		x.Close(ctx)
		return nil, err
	}
	x.Salvaged = names.Salvage(tree, settings, damage.Gaps, uint32(os.Geteuid()), uint32(os.Getegid()))
	x.View, x.damage = x.Salvaged.View, damage
	return x, nil
}

// Damage describes what a salvage could not read. It is empty if nothing is missing.
func (x *localIndex) Damage() string {
	const costs = "files may be missing, in /lost+found, or as they were earlier"
	switch {
	case x.damage.Blocks > 0:
		return fmt.Sprintf("%s of the index cannot be read: %s", layout.CountText(x.damage.Blocks, "block", "blocks"), costs)
	case len(x.damage.Gaps) > 0:
		return "part of the index's log may be unreadable: " + costs
	}
	return ""
}

// Close closes the volume.
func (x *localIndex) Close(ctx context.Context) {
	_ = x.volume.Close(ctx) // It was only read.
}

// progressReader reports the size of each read.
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
