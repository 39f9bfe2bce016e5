package dataset

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/parquet"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
	"strake/internal/tarzip"
)

// checkSources finds the mistakes that the names in the inputs reveal, before any data is copied.
func checkSources(ctx context.Context, o *ImportOptions, from *base, inputs []Input) error {
	if o.refusesParquet() {
		if err := checkForParquet(ctx, o, inputs); err != nil {
			return err
		}
	}
	if from == nil && o.Index {
		return checkForSamples(ctx, o, inputs)
	}
	if from == nil || o.Prefix != "" {
		return nil
	}
	for _, in := range inputs {
		if err := from.checkPlace(ctx, o, in); err != nil {
			return err
		}
	}
	return nil
}

// checkForParquet fails at the first Parquet file of the inputs. It leaves archives, and any error of
// listing, to the import proper.
func checkForParquet(ctx context.Context, o *ImportOptions, inputs []Input) error {
	excluded, err := glob.ParseExclusions(o.Exclude)
	if err != nil {
		return err
	}
	var found error
	for _, in := range inputs {
		skip := func(name string, isDir bool) bool { return excluded.Match(in.nameOf(o, item{name: name}), isDir) }
		visit := func(it item) error {
			name := in.nameOf(o, it)
			if it.stream != nil {
				return errors.New("it is an archive")
			}
			if it.Type() == index.TypeFile && parquet.Match(name) && !excluded.Match(name, false) {
				found = errNeedsParquet(name)
			}
			return found
		}
		if found == nil && in.canList() {
			_ = in.each(ctx, o, skip, visit)
		}
	}
	return found
}

// nameOf returns the path in the dataset of one of the input's members, before any conversion.
func (in Input) nameOf(o *ImportOptions, it item) string {
	if it.single && it.name == in.under {
		return joinName(o.Prefix, it.name)
	}
	return joinName(joinName(o.Prefix, in.under), it.name)
}

// checkForSamples fails if the names show that no file can have samples. It lists the inputs up to the first
// file that may have some, and leaves any error of that to the import proper.
func checkForSamples(ctx context.Context, o *ImportOptions, inputs []Input) error {
	kinds, err := newFileKinds(o.Lines, o.Lines)
	if err != nil {
		return err
	}
	var files tally
	errPossible := errors.New("there may be samples")
	for _, in := range inputs {
		visit := func(it item) error {
			if it.Type() != index.TypeFile {
				return nil
			}
			name := in.nameOf(o, it)
			if o.Decompress {
				name, _ = packed.PlainName(name)
			}
			f := kinds.describe(name, scan.None)
			if it.stream != nil || f.Kind != scan.None && f.Problem == "" || o.Parquet && parquet.Match(name) {
				return errPossible
			}
			files.add(name, it.Size, f)
			return nil
		}
		if !in.canList() || in.each(ctx, o, func(string, bool) bool { return false }, visit) != nil {
			return nil
		}
	}
	if len(files.groups) == 0 { // The import explains why there are no files.
		return nil
	}
	return cmp.Or(kinds.checkMatched(), files.errNoSamples())
}

// canList reports whether the input can be listed cheaply, and then be read again.
func (in Input) canList() bool {
	_, isArchive := in.remote.(remoteArchive)
	if in.stream != nil || in.open != nil || isArchive || tarzip.Match(in.label) {
		return false
	}
	info := in.localInfo()
	return info == nil || info.IsDir() || info.Mode().IsRegular()
}

// localInfo describes an input that is a local path, and returns nil for any other.
func (in Input) localInfo() fs.FileInfo {
	if in.stream != nil || in.open != nil || in.remote != nil || in.inFS != nil {
		return nil
	}
	info, _ := os.Stat(in.label) // Input.check has reported an error.
	return info
}

// checkPlace refuses a file, or a directory's content, that would go to the top of the dataset, although its path ends with
// a directory of the base. The files that it was meant to replace, or to join, would be read without it.
func (b *base) checkPlace(ctx context.Context, o *ImportOptions, in Input) error {
	from, names := in.topEntries(o)
	for _, name := range names {
		if o.Parquet && parquet.Match(name) {
			names = append(names, convertedNames(name)...)
		}
	}
	for _, name := range names {
		if o.Decompress {
			name, _ = packed.PlainName(name)
		}
		if _, err := b.Lookup(ctx, name); !errors.Is(err, ErrNoEntry) {
			return err
		}
	}
	for dir := cleanName(from); dir != ""; _, dir, _ = strings.Cut(dir, "/") {
		e, err := b.Lookup(ctx, dir)
		if err != nil && !errors.Is(err, ErrNoEntry) {
			return err
		}
		if e.Mode.IsDir() {
			return errs.New(errs.InvalidArgument, "", "%s would go to the top of the dataset, and not into the base's directory %s", in.label, quote(dir)).
				WithHint("add --prefix %s, or --prefix / for the top", dir)
		}
	}
	return nil
}

// topEntries returns the names that a local input puts at the top of the dataset, and the directory that has them.
// It returns nothing for any other input.
func (in Input) topEntries(o *ImportOptions) (dir string, names []string) {
	isArchive := tarzip.Match(in.label) && !o.storesWhole(in.label)
	switch info := in.localInfo(); {
	case info == nil || in.under != "":
	case info.IsDir():
		entries, _ := os.ReadDir(in.label) // The import proper reports an error.
		for _, e := range entries {
			if !scan.IsHidden(e.Name()) && !scan.IsMetadata(e.Name()) {
				names = append(names, e.Name())
			}
		}
		return path.Clean(in.label), names
	case info.Mode().IsRegular() && !isArchive:
		return path.Dir(in.label), []string{filepath.Base(in.label)}
	}
	return "", nil
}
