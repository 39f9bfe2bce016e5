package dataset

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"

	"strake/client/dataset/internal/exclude"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// indexer finds the samples of an import's files. It scans exactly the bytes that the copier stores,
// and takes a file's samples from the base only if the file itself comes from there.
type indexer struct {
	*samples.Writer
	o      *ImportOptions
	result *ImportResult
	lines  exclude.List
	base   *Dataset // nil unless the base has an intact index of samples

	firstProblem string
}

// newIndexer returns nil if the version gets no index of samples.
func (im *importer) newIndexer(ctx context.Context) (*indexer, error) {
	if !im.o.Index {
		return nil, nil
	}
	lines, err := exclude.Parse(im.o.Lines)
	if err != nil {
		return nil, err
	}
	x := &indexer{o: im.o, result: &im.result, lines: lines}
	if im.base != nil && im.base.samples != nil {
		switch err := im.base.verifySamples(ctx); {
		case err == nil:
			x.base = im.base.Dataset
		case !errors.Is(err, errs.Corrupt): // A corrupt index is rebuilt from the files.
			return nil, errs.Wrap(err, "the base")
		}
	}
	x.Writer = samples.NewWriter(im.o.newSorter)
	return x, nil
}

// add records a regular file. If the file must be scanned, it returns the observer for the file's data.
func (x *indexer) add(ctx context.Context, it item) (observer, error) {
	old, err := x.inBase(ctx, it.name)
	if err != nil {
		return nil, err
	}
	plain, compressed := packed.PlainName(it.name)
	kind := cmp.Or(old.Kind, scan.KindOf(it.name))
	if x.lines.Match(plain, false) {
		kind = scan.Text
	}
	switch {
	case kind == scan.None:
		return nil, nil
	case compressed:
		f := samples.File{Kind: kind, Problem: "it is compressed; `strake dataset import --decompress` stores it unpacked"}
		x.account(it.name, f)
		return nil, x.Describe(it.name, f)
	case it.fromBase && kind == old.Kind:
		x.account(it.name, old)
		return nil, x.Copy(ctx, it.name, x.base.samples, old)
	case it.Size == 0:
		return nil, x.scan(it.name, 0, kind)(nil)
	}
	return x.scan(it.name, it.Size, kind), nil
}

// inBase returns what the base's index says about the named file, if anything.
func (x *indexer) inBase(ctx context.Context, name string) (samples.File, error) {
	if x.base == nil {
		return samples.File{}, nil
	}
	r, found, err := x.base.index.Find(ctx, x.base.trailer.Files, name)
	if !found {
		return samples.File{}, err
	}
	files, err := x.base.samples.Files(ctx, r.Number)
	if err != nil {
		return samples.File{}, err
	}
	return files[0], nil
}

// scan returns the observer that scans a file. The scan starts with the first bytes, because
// thousands of small files may wait in the copier.
func (x *indexer) scan(name string, size int64, kind scan.Kind) observer {
	var s *samples.FileScan
	return func(part []byte) error {
		if s == nil {
			s = x.Scan(name, kind)
		}
		size -= int64(len(part))
		if err := s.Feed(part); err != nil || size > 0 {
			return err
		}
		f, err := s.End()
		x.result.ScannedFiles++
		x.account(name, f)
		return err
	}
}

// account reports a file that could not be indexed.
func (x *indexer) account(name string, f samples.File) {
	if f.Problem == "" {
		return
	}
	x.result.UnindexedFiles++
	x.firstProblem = cmp.Or(x.firstProblem, fmt.Sprintf("%s cannot be indexed: %s", quote(name), f.Problem))
	if x.o.Unindexed != nil {
		x.o.Unindexed(name, f.Problem)
	}
}

// appendTo writes the index of samples after the pages of the index of files.
func (x *indexer) appendTo(ctx context.Context, files *localIndex) (err error) {
	if unmatched := x.lines.Unmatched(); len(unmatched) > 0 {
		return errs.New(errs.InvalidArgument, "", "--lines matched nothing for %q", unmatched[0]).
			WithHint("patterns apply to paths in the dataset, without a suffix such as .gz; correct it, and the import resumes")
	}
	w, t := bufio.NewWriterSize(files.file, 1<<20), &files.trailer
	if t.Samples, err = x.Build(ctx, w, files.Scan(ctx, t.Files, 0, t.Files.Records)); err != nil {
		return err
	}
	switch {
	case t.Samples.Count > 0 || x.base != nil:
		return w.Flush()
	case x.firstProblem != "":
		return errs.New(errs.InvalidArgument, "", "there are no samples to index: %s", x.firstProblem)
	}
	return errs.New(errs.InvalidArgument, "", "there are no samples to index").WithHint("%s; if each file is a sample, import without --index", indexedKinds)
}
