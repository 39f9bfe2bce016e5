package dataset

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"

	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// maxSymlinks is how many symbolic links Resolve follows, as in Linux.
const maxSymlinks = 40

// ErrNoEntry is the cause of the ErrNotFound for a path that is not in the dataset. It distinguishes a
// missing path from a Source whose tag is gone.
var ErrNoEntry = errors.New("no such file or directory")

// errOutside is the cause of the ErrNotFound for a path that leaves the dataset.
var errOutside = errors.New("it leads outside the dataset")

// File returns the regular file with the given number. Errors: ErrOutOfRange.
func (d *Dataset) File(ctx context.Context, number int64) (Entry, error) {
	files, err := d.Files(ctx, []int64{number})
	if err != nil {
		return Entry{}, err
	}
	return files[0], nil
}

// Files is File for many numbers. It loads the index pages that they need in batches.
func (d *Dataset) Files(ctx context.Context, numbers []int64) ([]Entry, error) {
	for _, n := range numbers {
		if n < 0 || n >= d.Len() {
			return nil, d.errorf(errs.OutOfRange, "there is no file number %d: the dataset has %d files", n, d.Len())
		}
	}
	records, err := d.index.Get(ctx, d.trailer.Files, numbers...)
	if err != nil {
		return nil, d.wrap(err)
	}
	files := make([]Entry, len(records))
	for i, r := range records {
		if files[i], err = d.fileEntry(r, nil); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// ByID returns the entry with the given ID. Errors: ErrOutOfRange.
func (d *Dataset) ByID(ctx context.Context, id uint64) (Entry, error) {
	n, nodes := int64(id-RootID), d.trailer.Nodes.Records
	if n < 0 || n >= nodes {
		return d.File(ctx, n-nodes)
	}
	records, err := d.index.Get(ctx, d.trailer.Nodes, n)
	if err != nil {
		return Entry{}, d.wrap(err)
	}
	return d.nodeEntry(records[0], nil)
}

// Lookup returns the entry with the given path, without following symbolic links.
// Redundant slashes and "." parts are ignored. Errors: ErrNotFound.
func (d *Dataset) Lookup(ctx context.Context, name string) (Entry, error) {
	clean := cleanName(name)
	if !strings.Contains(clean, "\x00") { // NUL is the separator in the index keys of directories and links
		if r, found, err := d.index.Find(ctx, d.trailer.Files, clean); found || err != nil {
			return d.fileEntry(r, err)
		}
		if r, found, err := d.index.Find(ctx, d.trailer.Nodes, index.NodeKey(clean)); found || err != nil {
			return d.nodeEntry(r, err)
		}
	}
	return Entry{}, &errs.Error{Op: d.op(), Kind: errs.NotFound, Message: quote(name), Cause: ErrNoEntry, Hint: "`strake dataset ls NAME@TAG` lists the files"}
}

// Resolve is like Lookup, but follows symbolic links and "..". A link that leads out of
// the dataset is ErrNotFound. Unlike [Dataset.FS], it ignores a slash after the name of a regular file.
func (d *Dataset) Resolve(ctx context.Context, name string) (Entry, error) {
	return d.resolve(ctx, name, false)
}

// resolve implements Resolve. If strict, it returns ErrNoEntry for a link that uses a file as a directory.
func (d *Dataset) resolve(ctx context.Context, name string, strict bool) (Entry, error) {
	e, err := d.Lookup(ctx, name)
	if err == nil && e.Target == "" || err != nil && !errors.Is(err, ErrNoEntry) {
		return e, err
	}
	at, rest := "", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(at, rest[0])
		rest = rest[1:]
		if next == ".." {
			return Entry{}, &errs.Error{Op: d.op(), Kind: errs.NotFound, Message: quote(name), Cause: errOutside}
		}
		if e, err = d.Lookup(ctx, next); err != nil {
			return Entry{}, err
		}
		switch {
		case strict && e.Mode.IsRegular() && len(rest) > 0:
			return Entry{}, ErrNoEntry
		case e.Target == "":
			at = e.Name
		case path.IsAbs(e.Target):
			return Entry{}, &errs.Error{Op: d.op(), Kind: errs.NotFound, Message: fmt.Sprintf("%q is a symbolic link to %s", e.Name, e.Target),
				Cause: errOutside, Hint: "import with --dereference to store the files that links point to"}
		case links == maxSymlinks:
			return Entry{}, d.errorf(errs.InvalidArgument, "%q has too many levels of symbolic links", name)
		default:
			links, rest = links+1, append(strings.Split(e.Target, "/"), rest...)
		}
	}
	return e, nil
}

// Range yields the regular files whose numbers are in [from, to), and prefetches index pages. An error ends
// the sequence. Errors: ErrOutOfRange.
func (d *Dataset) Range(ctx context.Context, from, to int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if from < 0 || from > to || to > d.Len() {
			yield(Entry{}, d.errorf(errs.OutOfRange, "there are no files %d to %d: the dataset has %d files", from, to, d.Len()))
			return
		}
		for r, err := range d.index.Scan(ctx, d.trailer.Files, from, to) {
			if e, err := d.fileEntry(r, err); !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// List yields the entries of a directory in order of ID: subdirectories and symbolic links
// by name, then regular files by name. It yields only the entries whose IDs are greater than the argument
// after; pass 0 to get all. An error ends the sequence. Errors: ErrInvalidArgument.
func (d *Dataset) List(ctx context.Context, dir Entry, after uint64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if !dir.Mode.IsDir() {
			yield(Entry{}, d.errorf(errs.InvalidArgument, "%q is not a directory", dir.Name))
			return
		}
		next := int64(min(after, 1<<62)) // the first ID to list, less RootID
		more, err := d.listNodes(ctx, dir, next, yield)
		if more && dir.direct > 0 {
			err = d.listFiles(ctx, dir, max(dir.Number, next-d.trailer.Nodes.Records), yield)
		}
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

func (d *Dataset) listNodes(ctx context.Context, dir Entry, from int64, yield func(Entry, error) bool) (more bool, _ error) {
	prefix, nodes := dir.Name+"\x00", d.trailer.Nodes
	first, _, err := d.index.Find(ctx, nodes, prefix)
	if err != nil {
		return false, d.wrap(err)
	}
	for r, err := range d.index.Scan(ctx, nodes, max(first.Number, from), nodes.Records) {
		if err == nil && !strings.HasPrefix(r.Key, prefix) {
			break
		}
		if e, err := d.nodeEntry(r, err); err != nil || !yield(e, nil) {
			return false, err
		}
	}
	return true, nil
}

// listFiles yields the files in dir from the given number on, and jumps over subdirectories.
func (d *Dataset) listFiles(ctx context.Context, dir Entry, from int64, yield func(Entry, error) bool) error {
	prefix := strings.TrimPrefix(dir.Name+"/", "/")
	for end := dir.Number + dir.Files; from < end; {
		for e, err := range d.Range(ctx, from, end) {
			if err != nil {
				return err
			}
			from++
			if sub, _, nested := strings.Cut(strings.TrimPrefix(e.Name, prefix), "/"); nested {
				r, _, err := d.index.Find(ctx, d.trailer.Nodes, index.NodeKey(prefix+sub))
				if err != nil {
					return d.wrap(err)
				}
				from = max(from, r.First+r.Files)
				break
			}
			if !yield(e, nil) {
				return nil
			}
		}
	}
	return nil
}
