package dataset

import (
	"context"
	"io/fs"
	"iter"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// Change is a regular file or a symbolic link that differs between two versions. Old is nil if it
// was added, and New is nil if it was removed.
type Change struct{ Old, New *Entry }

// DiffOptions configure Diff.
type DiffOptions struct {
	// Progress, if not nil, is called with the number of additional bytes that had to be compared.
	// Calls do not overlap.
	Progress func(n int64)
}

// Diff calls changed for each regular file that was added, removed or changed between two versions,
// in order of their names, and then for each such symbolic link. The versions may belong to
// different datasets. Modes, times and directories are not compared.
//
// Data that both versions store at the same location is equal, and is not read. Other files of
// equal size are compared byte by byte. An error from changed ends the comparison.
// Errors: those of [client.Cell.OpenSnapshot] and [Open].
func Diff(ctx context.Context, cell *client.Cell, from, to string, o DiffOptions, changed func(Change) error) error {
	var versions [2]*Dataset
	for i, name := range []string{from, to} {
		tag, err := cell.OpenSnapshot(ctx, name)
		if err != nil {
			return err
		}
		defer tag.CloseContext(ctx)
		versions[i], err = Open(ctx, tag, Options{Name: name, CacheBytes: localCacheBytes})
		if err != nil {
			return err
		}
	}
	c := &comparison{from: versions[0], to: versions[1], progress: o.Progress}
	if err := c.compareBlocks(ctx, cell); err != nil {
		return err
	}
	files := pairs(c.from.Range(ctx, 0, c.from.Len()), c.to.Range(ctx, 0, c.to.Len()))
	if err := c.report(ctx, files, changed); err != nil {
		return err
	}
	return c.report(ctx, pairs(c.from.links(ctx), c.to.links(ctx)), changed)
}

// links yields the symbolic links in the order of the index.
func (d *Dataset) links(ctx context.Context) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for r, err := range d.index.Scan(ctx, d.trailer.Nodes, 0, d.trailer.Nodes.Records) {
			e, err := d.nodeEntry(r, err)
			if e.Mode.IsDir() {
				continue
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// pairs merges two sequences that are in the order of the index, and pairs the entries of one name.
func pairs(from, to iter.Seq2[Entry, error]) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		nextOld, stopOld := iter.Pull2(from)
		defer stopOld()
		nextNew, stopNew := iter.Pull2(to)
		defer stopNew()
		var failure error
		take := func(next func() (Entry, error, bool)) *Entry {
			e, err, ok := next()
			if err != nil {
				failure = err
			}
			if !ok {
				return nil
			}
			return &e
		}
		before, after := take(nextOld), take(nextNew)
		for failure == nil && (before != nil || after != nil) {
			var pair Change
			switch {
			case after == nil || before != nil && indexKey(before) < indexKey(after):
				pair.Old = before
				before = take(nextOld)
			case before == nil || before.Name != after.Name:
				pair.New = after
				after = take(nextNew)
			default:
				pair = Change{before, after}
				before, after = take(nextOld), take(nextNew)
			}
			if !yield(pair, nil) {
				return
			}
		}
		if failure != nil {
			yield(Change{}, errs.Wrap(failure, "compare datasets"))
		}
	}
}

func indexKey(e *Entry) string {
	if e.Mode.Type() == fs.ModeSymlink {
		return index.NodeKey(e.Name)
	}
	return e.Name
}
