package node

import (
	"context"
	"fmt"
	"os"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/journal"
	"strake/internal/files/names"
	"strake/internal/layout"
)

// salvaged is what a salvage has made of a damaged index.
type salvaged struct {
	*names.Salvaged
	index  files.Remains // stays open, because a snapshot's handle keeps its data
	damage journal.Damage
}

// explainLoad points to a salvage if the index could not be loaded because it is damaged.
func (fs *FS) explainLoad(err error) error {
	if files.Damaged(err) {
		return files.IndexDamaged(fs.cfg.Name.String(), err)
	}
	return err
}

// salvageIndex reads what is left of the index into the node's own memory.
func (fs *FS) salvageIndex(ctx context.Context, info *filespb.FileSystem) error {
	index, err := fs.cfg.Cell.OpenRemains(ctx, fs.indexName(info))
	if err != nil {
		return errs.Wrap(err, "salvage the index")
	}
	fs.salvaged = &salvaged{index: index}
	tree, damage, err := journal.Salvage(ctx, index)
	if err != nil {
		return errs.Wrap(err, "salvage the index")
	}
	settings := names.Settings{Bytes: info.SizeBytes, Cache: info.Cache}
	fs.salvaged.Salvaged = names.Salvage(tree, settings, damage.Gaps, uint32(os.Geteuid()), uint32(os.Getegid()))
	fs.salvaged.damage = damage
	fs.snapshot = fs.salvaged.View
	return nil
}

// IndexDamage describes what a salvage could not read of the index. It is empty if nothing is missing, or if the FS is no salvage.
func (fs *FS) IndexDamage() string {
	const costs = "files may be missing, in /lost+found, or as they were earlier"
	switch {
	case fs.salvaged == nil:
	case fs.salvaged.damage.Blocks > 0:
		return fmt.Sprintf("the index has lost %s: %s", layout.CountText(fs.salvaged.damage.Blocks, "block", "blocks"), costs)
	case len(fs.salvaged.damage.Gaps) > 0:
		return "the index may have lost part of its log: " + costs
	}
	return ""
}
