package dataset

import (
	"context"
	"errors"
	"slices"
	"strings"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// base is the version whose entries an import keeps, unless an input replaces them.
type base struct {
	*Dataset
	tag *client.Volume
	// If the base is a version of the volume that is being written, inVolume is set, and
	// changed lists in order where the volume differed from it before the import began.
	inVolume bool
	changed  []client.Extent
}

// openBase opens ImportOptions.Base, and returns nil if there is none.
func openBase(ctx context.Context, cell *client.Cell, o *ImportOptions) (*base, error) {
	if o.Base == "" {
		return nil, nil
	}
	if !strings.Contains(o.Base, "@") {
		return nil, errs.New(errs.InvalidArgument, "", "the base %q has no tag", o.Base).WithHint("name the version, as in %s@v1", o.Base)
	}
	tag, err := cell.Open(ctx, o.Base, client.OpenOptions{Class: o.Class})
	if err != nil {
		return nil, errs.Wrap(err, "the base")
	}
	d, err := Open(ctx, tag, Options{Name: o.Base, CacheBytes: localCacheBytes})
	if err != nil {
		return nil, errors.Join(errs.Wrap(err, "the base"), tag.CloseContext(ctx))
	}
	return &base{Dataset: d, tag: tag}, nil
}

func (b *base) close(ctx context.Context) {
	if b != nil {
		_ = b.tag.CloseContext(ctx) // closing a snapshot does not fail
	}
}

// compare finds what the volume still shares with the base. It reads their extent maps, and only a little data.
func (b *base) compare(ctx context.Context, t *target) error {
	volume, _, _ := strings.Cut(b.tag.Name(), "@")
	b.inVolume, b.changed = volume == t.vol.Name(), nil
	if !b.inVolume {
		return nil
	}
	return t.cell.Diff(ctx, b.tag.Name(), volume, func(offset, n int64) error {
		b.changed = append(b.changed, client.Extent{Offset: offset, Length: n})
		return nil
	})
}

// shares reports whether the volume held the same bytes as the base from start to end.
func (b *base) shares(start, end int64) bool {
	i, _ := slices.BinarySearchFunc(b.changed, start, func(e client.Extent, at int64) int {
		if e.End() <= at {
			return -1
		}
		return 1
	})
	return b.inVolume && (i == len(b.changed) || b.changed[i].Offset >= end)
}

// addBaseDirectories adds the base's directories. It runs before the inputs are added, so that the inputs'
// modes and times override the base's.
func (im *importer) addBaseDirectories(ctx context.Context) error {
	nodes := im.base.trailer.Nodes
	for r, err := range im.base.index.Scan(ctx, nodes, 0, nodes.Records) {
		if err == nil && r.Key == "" {
			im.restrictTop("", r.Mode)
		} else if err == nil && r.Type() == index.TypeDir {
			err = im.add(ctx, "", item{name: index.NodeName(r.Key), Value: index.Value{Mode: r.Mode, Time: r.Time}, fromBase: true})
		}
		if err != nil {
			return errs.Wrap(err, "%s", im.base.name)
		}
	}
	return nil
}

// addBaseFiles adds the files and links of the base that the inputs have not replaced.
func (im *importer) addBaseFiles(ctx context.Context) error {
	added, err := im.buildIndex(ctx)
	if err != nil {
		return err
	}
	defer added.close()
	b := im.base
	for _, tree := range []index.Tree{b.trailer.Files, b.trailer.Nodes} {
		for r, err := range b.index.Scan(ctx, tree, 0, tree.Records) {
			if err == nil && r.Type() != index.TypeDir {
				err = im.addFromBase(ctx, added, r)
			}
			if err != nil {
				return errs.Wrap(err, "%s", b.name)
			}
		}
	}
	return im.storeUnpacked(ctx, 0)
}

func (im *importer) addFromBase(ctx context.Context, added *localIndex, r index.Record) error {
	b, it := im.base, item{name: r.Key, Value: r.Value, fromBase: true}
	if r.Type() == index.TypeSymlink {
		it.name = index.NodeName(r.Key)
	}
	if replaced, err := added.hasLeaf(ctx, im.storedName(it)); replaced || err != nil {
		return err
	}
	if r.Type() == index.TypeFile {
		it.inVolume, it.remote = b.shares(memberRange(r.Key, r.Value)), true
		it.readAt = func(ctx context.Context, p []byte, at int64) error { return readAt(ctx, b.tag, p, r.Offset+at) }
	}
	return im.add(ctx, "", it)
}

// hasLeaf reports whether the index has a file or a link with this name.
func (x *localIndex) hasLeaf(ctx context.Context, name string) (bool, error) {
	if _, found, err := x.Find(ctx, x.trailer.Files, name); found || err != nil {
		return found, err
	}
	r, found, err := x.Find(ctx, x.trailer.Nodes, index.NodeKey(name))
	return found && r.Type() == index.TypeSymlink, err
}
