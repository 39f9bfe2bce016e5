package samples

import (
	"context"
	"iter"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// Reader reads an index of samples. It is safe for concurrent use.
type Reader struct {
	pages    *index.Reader
	header   index.Samples
	filesEnd int64
}

// NewReader returns a reader for the index that the trailer t describes. end is the trailer's offset. It
// does no I/O. Errors: Version, Corrupt.
func NewReader(t index.Trailer, end int64, fetch index.Fetch, cacheBytes int64) (*Reader, error) {
	h := t.Samples
	if h.Version != Version {
		return nil, errs.New(errs.Version, "", "the index of samples has format version %d, and this program reads version %d", h.Version, Version).
			WithHint("upgrade strake")
	}
	within := func(n, limit int64) bool { return 0 <= n && n <= limit }
	fits := within(h.Pages, (end-t.SamplesOffset())/index.SamplePageSize) && within(h.Count, t.Bytes) && within(h.Runs.Records, h.Count)
	if !fits || !within(h.Runs.Root, h.Pages-1) || !within(h.Files.Root, h.Pages-1) || h.Files.Records != t.Files.Records {
		return nil, Damaged("it does not fit the dataset")
	}
	return &Reader{pages: index.NewSampleReader(fetch, h.Pages, cacheBytes), header: h, filesEnd: t.FilesEnd}, nil
}

// Files describes the regular files with the given numbers, which must exist.
func (r *Reader) Files(ctx context.Context, numbers ...int64) ([]File, error) {
	records, err := r.pages.GetRaw(ctx, r.header.Files, numbers...)
	if err != nil {
		return nil, err
	}
	files := make([]File, len(records))
	for i, record := range records {
		f, err := decodeFile(record.Value)
		if err != nil {
			return nil, err
		}
		if record.Key != numbers[i] || f.First+f.Count > r.header.Count {
			return nil, Damaged("the record of file %d is missing or out of range", numbers[i])
		}
		files[i] = f
	}
	return files, nil
}

// Location is a sample and its file.
type Location struct {
	scan.Sample
	File       int64 // the file's number
	FileOffset int64 // where the file's data starts in the dataset
}

// Locate finds the samples with the given numbers, which must exist.
func (r *Reader) Locate(ctx context.Context, numbers []int64) ([]Location, error) {
	records, err := r.pages.Floor(ctx, r.header.Runs, numbers...)
	if err != nil {
		return nil, err
	}
	locations := make([]Location, len(records))
	for i, record := range records {
		run, err := decodeRun(record)
		if err != nil {
			return nil, err
		}
		position := numbers[i] - run.first
		if position < 0 || position >= run.count || run.file >= r.header.Files.Records {
			return nil, run.malformed()
		}
		size := r.filesEnd - run.fileOffset
		for range position {
			run.next(size)
		}
		locations[i] = Location{Sample: run.next(size), File: run.file, FileOffset: run.fileOffset}
		if run.bad {
			return nil, run.malformed()
		}
	}
	return locations, nil
}

// eachRun calls visit for the runs of a file, and checks that they have exactly its samples.
func (r *Reader) eachRun(ctx context.Context, f File, visit func(run) error) error {
	if f.Count == 0 {
		return nil
	}
	ends, err := r.pages.Floor(ctx, r.header.Runs, f.First, f.First+f.Count-1)
	if err != nil {
		return err
	}
	next := f.First
	for record, err := range r.pages.ScanRaw(ctx, r.header.Runs, ends[0].Number, ends[1].Number+1) {
		if err != nil {
			return err
		}
		run, err := decodeRun(record)
		if err != nil {
			return err
		}
		if run.first != next {
			return run.malformed()
		}
		if err := visit(run); err != nil {
			return err
		}
		next += run.count
	}
	if next != f.First+f.Count {
		return Damaged("the runs from sample %d do not end with their file", f.First)
	}
	return nil
}

// Verify reads the whole index, and checks that every sample lies within its file. files yields
// all regular files of the dataset.
func (r *Reader) Verify(ctx context.Context, files iter.Seq2[index.Record, error]) error {
	var count int64
	for file, err := range files {
		if err != nil {
			return err
		}
		described, err := r.Files(ctx, file.Number)
		if err != nil {
			return err
		}
		f := described[0]
		if f.Count > 0 && f.First != count {
			return Damaged("the samples of file %d are out of order", file.Number)
		}
		if err := r.eachRun(ctx, f, func(run run) error { return run.verify(file) }); err != nil {
			return err
		}
		count += f.Count
	}
	if count != r.header.Count {
		return Damaged("it has %d samples instead of %d", count, r.header.Count)
	}
	return nil
}

func (r *run) verify(file index.Record) error {
	for range r.count {
		r.next(file.Size)
	}
	if r.bad || len(r.rest) > 0 || r.file != file.Number || r.fileOffset != file.Offset {
		return r.malformed()
	}
	return nil
}
