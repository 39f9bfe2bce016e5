package dataset

import (
	"bufio"
	"cmp"
	"context"
	"errors"

	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// indexer finds the samples of an import's files. It scans exactly the bytes that the copier stores,
// and takes a file's samples from the base only if the file itself comes from there.
type indexer struct {
	*samples.Writer
	o       *ImportOptions
	result  *ImportResult
	refused *refusals
	removed glob.Exclusions
	kinds   *fileKinds
	base    *Dataset // nil unless the base has an intact index of samples
	rescan  bool     // the base's files are scanned again
	tally   tally
}

// newIndexer returns nil if the version gets no index of samples.
func (im *importer) newIndexer(ctx context.Context) (*indexer, error) {
	if !im.o.Index {
		return nil, nil
	}
	kinds, err := newFileKinds(im.o.Lines, splitList(im.stored.Lines[:]))
	if err != nil {
		return nil, err
	}
	x := &indexer{o: im.o, result: &im.result, refused: &im.refused, removed: im.exclude.remove, kinds: kinds}
	if im.base != nil && im.base.samples != nil {
		switch err := im.base.verifySamples(ctx); {
		case err == nil:
			x.base, x.rescan = im.base.Dataset, im.stored.Checked && !im.base.trailer.Options.Checked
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
	f := x.kinds.describe(it.name, old.Kind)
	switch {
	case f.Kind == scan.None:
		x.account(it.name, it.Size, f)
		return nil, nil
	case f.Problem != "":
		x.account(it.name, it.Size, f)
		return nil, cmp.Or(x.checkCompressed(ctx, it, old), x.Describe(it.name, f))
	case it.fromBase && f.Kind == old.Kind && !x.rescan:
		x.account(it.name, it.Size, old)
		return nil, x.Copy(ctx, it.name, x.base.samples, old)
	case it.Size == 0:
		return nil, x.scan(it, f.Kind)(nil)
	}
	return x.scan(it, f.Kind), nil
}

// checkCompressed refuses a new compressed file if the base has its plain form, whose samples a job
// would go on reading.
func (x *indexer) checkCompressed(ctx context.Context, it item, old samples.File) error {
	if it.fromBase || old.Kind != scan.None || x.o.KeepCompressed {
		return nil
	}
	plain, _ := packed.PlainName(it.name)
	outdated, err := x.inBase(ctx, plain)
	if err != nil || outdated.Count == 0 || x.removed.Match(plain, false) {
		return err
	}
	return x.refused.add(errs.New(errs.InvalidArgument, "", "%s would not replace %s of the base", quote(it.name), quote(plain)).
		WithHint("add --decompress to replace it, or --decompress=false to store both"))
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
func (x *indexer) scan(it item, kind scan.Kind) observer {
	var s *samples.FileScan
	name, size, left, fromBase := it.name, it.Size, it.Size, it.fromBase
	mayBeBroken := it.fromBase || x.o.KeepBroken || scan.IsHidden(name) // The base's files are already stored.
	return func(part []byte) error {
		if s == nil {
			s = x.Scan(name, kind)
		}
		left -= int64(len(part))
		if err := s.Feed(part); err != nil || left > 0 {
			return err
		}
		f, broken, err := s.End()
		x.result.ScannedFiles++
		if err == nil && broken && !mayBeBroken {
			return x.refused.add(errs.New(errs.Corrupt, "", "%s is broken: %s", quote(name), f.Problem).
				WithHint("correct broken files or leave them out with --exclude, and the import resumes; --keep-broken stores them without samples"))
		}
		if err == nil && s.HasParquet && !fromBase && !x.o.KeepParquet {
			return x.refused.add(errParquetInShard(name))
		}
		x.account(name, size, f)
		return err
	}
}

// account adds a file to the summary, and reports it if it is of an indexed kind and has a problem.
func (x *indexer) account(name string, size int64, f samples.File) {
	status, problem := x.tally.add(name, size, f)
	if status != StatusProblem || f.Kind == scan.None {
		return
	}
	x.result.UnindexedFiles++
	if x.o.Unindexed != nil {
		x.o.Unindexed(name, problem)
	}
}

// appendTo writes the index of samples after the pages of the index of files.
func (x *indexer) appendTo(ctx context.Context, files *localIndex) (err error) {
	if err := x.kinds.checkMatched(); err != nil {
		return err
	}
	w, t := bufio.NewWriterSize(files.file, 1<<20), &files.trailer
	if t.Samples, err = x.Build(ctx, w, files.Scan(ctx, t.Files, 0, t.Files.Records)); err != nil {
		return err
	}
	if t.Samples.Count == 0 && x.base == nil {
		return x.tally.errNoSamples()
	}
	return w.Flush()
}
