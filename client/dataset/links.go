package dataset

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/parquet"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// leavesDataset reports whether an item is a symbolic link whose target, as it is written, lies outside the dataset.
func (it item) leavesDataset() bool { return it.leaves("") }

// leaves is leavesDataset for a directory of the dataset that contains the link.
func (it item) leaves(dir string) bool {
	from := path.Dir(strings.TrimPrefix(it.name, dirPrefix(dir)))
	return path.IsAbs(it.Target) || strings.HasPrefix(path.Join(from, it.Target)+"/", "../")
}

// repeatsSamples reports whether dereferencing a link would store samples a second time, because its
// input has the target too. name is the link's path in the input, and isDir describes the target.
// belowLink says that a dereferenced link leads to the link's directory, so that ".." may leave the input.
func repeatsSamples(name, target string, isDir, belowLink bool, skip func(name string, isDir bool) bool) bool {
	target = cleanName(target)
	inInput := path.Join(path.Dir(name), target)
	// A ".." that follows a name may lead anywhere, if that name is a link.
	isPlain := path.Clean(target) == target && filepath.IsLocal(inInput) && (!belowLink || filepath.IsLocal(target))
	sameKind := isDir || scan.KindOf(name) != scan.None && scan.KindOf(name) == scan.KindOf(inInput) || parquet.Match(name) && parquet.Match(inInput)
	return isPlain && sameKind && !skip(inInput, isDir)
}

// linkItem returns the item for a symbolic link.
func linkItem(name, target string, info fs.FileInfo) item {
	return item{name: name, Value: index.Value{Mode: index.TypeSymlink | 0o777, Time: info.ModTime().Unix(), Target: target}}
}

// noteLink remembers an input's symbolic link for checkLinks, if it points upwards or to an absolute
// path. Any other link can leave the dataset only through one of those. under is the input's directory.
func (im *importer) noteLink(under string, it item) error {
	if it.Type() != index.TypeSymlink || it.fromBase || im.o.KeepLinks || !path.IsAbs(it.Target) && !strings.Contains(it.Target, "..") {
		return nil
	}
	leavesInput := byte(0)
	if it.leaves(under) {
		leavesInput = 1
	}
	return im.links.Add(it.name, append([]byte{leavesInput}, it.Target...))
}

// checkLinks refuses the links that lead out of the dataset, or out of their input and to nothing. A
// mount would resolve the former among the files of the node, and the version lacks the data of both.
func (im *importer) checkLinks(ctx context.Context, x *localIndex) error {
	d := &Dataset{trailer: x.trailer, index: x.Reader}
	return im.links.Each(func(name, value []byte) error {
		leavesInput, target := value[0] == 1, string(value[1:])
		switch _, err := d.Resolve(ctx, string(name)); {
		case errors.Is(err, errOutside), errors.Is(err, ErrNoEntry) && leavesInput:
			return im.refused.add(errs.New(errs.InvalidArgument, "", "%s is a symbolic link to %s, which is not in the dataset", quote(string(name)), quote(target)).
				WithHint("--dereference imports what the links in a directory point to, --keep-links stores them as links, and --exclude leaves them out"))
		case errors.Is(err, ErrNoEntry), errors.Is(err, errs.InvalidArgument): // It was dangling, or a loop, in the input too.
			return nil
		default:
			return err
		}
	})
}
