package dataset

import (
	"bytes"
	"context"
	"sync/atomic"

	"strake/client"
)

// changes counts how an import's regular files differ from those of an earlier version.
type changes struct {
	earlier *base // may be nil
	added   int64
	common  int64 // files whose names the earlier version has
	// replaced counts the common files whose bytes differ. The copier's workers add to it.
	replaced atomic.Int64
}

// openLatest opens a volume's newest version, which an import without a base is compared with. It returns
// nil if there is no such version or it is unreadable, because the import does not depend on it.
func openLatest(ctx context.Context, t *target, class string) *base {
	tags := t.tags(ctx)
	if len(tags) == 0 {
		return nil
	}
	latest, err := openBase(ctx, t.cell, &ImportOptions{Base: tags[len(tags)-1].Name, Class: class})
	if err != nil || latest.compare(ctx, t) != nil {
		latest.close(ctx)
		return nil
	}
	return latest
}

// tags lists the volume's tags, oldest first. It returns none if they cannot be listed.
func (t *target) tags(ctx context.Context) (all []client.SnapshotInfo) {
	for after := uint64(0); ; {
		page, next, err := t.cell.Snapshots(ctx, t.vol.Name(), after, 0, true)
		if err != nil {
			return nil
		}
		all = append(all, page...)
		if next == 0 {
			return all
		}
		after = next
	}
}

// add counts a file that is stored at offset. If deciding whether the file has changed requires comparing
// its bytes, add returns a comparer.
func (c *changes) add(ctx context.Context, it item, offset int64) comparer {
	if c.earlier == nil {
		c.added++
		return nil
	}
	if it.fromBase {
		c.common++
		return nil
	}
	old, found, err := c.earlier.index.Find(ctx, c.earlier.trailer.Files, it.name)
	if err != nil { // The import goes on without the comparison.
		c.earlier = nil
	}
	if !found {
		c.added++
		return nil
	}
	c.common++
	if old.Size != it.Size {
		c.replaced.Add(1)
		return nil
	}
	overwritesOld := old.Offset == offset && c.earlier.shares(offset, offset+old.Size)
	earlier := c.earlier.tag
	var differs atomic.Bool
	return func(ctx context.Context, part, before []byte, at int64) {
		if differs.Load() {
			return
		}
		if !overwritesOld || before == nil {
			before = make([]byte, len(part))
			if err := readAt(ctx, earlier, before, old.Offset+at); err != nil {
				// The import does not need these bytes, and may be replacing them because they are lost.
				before = nil
			}
		}
		if bytes.Equal(part, before) {
			return
		}
		counted := differs.Swap(true)
		if !counted {
			c.replaced.Add(1)
		}
	}
}

func (c *changes) report(r *ImportResult) {
	r.AddedFiles = c.added + c.common
	if c.earlier != nil {
		r.AddedFiles, r.ReplacedFiles = c.added, c.replaced.Load()
		r.ComparedWith, r.RemovedFiles = c.earlier.name, c.earlier.Len()-c.common
	}
}
