package filetree

import (
	"context"
	"syscall"

	"strake/client/internal/pipeline"
)

// hardLinks tracks the inodes that have several directory entries. The first entry that is visited gets the
// content.
type hardLinks struct {
	first map[uint64]item // by the archived inode
	extra []item
}

// isExtraLink reports whether an item's inode has already been seen under another name. It remembers the
// item either way.
func (l *hardLinks) isExtraLink(it item) bool {
	if it.attr.ExtraLinks == 0 {
		return false
	}
	_, seen := l.first[it.attr.Inode]
	if seen {
		l.extra = append(l.extra, it)
	} else {
		l.first[it.attr.Inode] = it
	}
	return seen
}

// createHardLinks creates the extra hard links, once the files are complete under their first names.
func (r *Restorer) createHardLinks(ctx context.Context, links *hardLinks) error {
	return pipeline.Run(ctx, workers, 0, func(p *pipeline.Pipeline) error {
		for _, it := range links.extra {
			add := func(ctx context.Context, _ []byte) error {
				return it.wrap(r.createHardLink(ctx, links.first[it.attr.Inode], it))
			}
			if err := p.Go(add, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *Restorer) createHardLink(ctx context.Context, first, it item) error {
	a, err := r.To.Lookup(ctx, first.dir, first.name)
	if err == syscall.ENOENT && r.Salvage { // Its data is corrupt.
		r.noteLost(it.path)
		return nil
	}
	if err != nil {
		return err
	}
	if _, err = r.To.Link(ctx, a.Inode, it.dir, it.name); err != syscall.EEXIST { // EEXIST means that an earlier run created it.
		return err
	}
	return nil
}
