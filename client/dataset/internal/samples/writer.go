package samples

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"

	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/scan"
)

// The keys in a Writer's sorter are a file's name and one of these suffixes. No name has a zero
// byte, so they sort like the names. A file's summary comes first, since it may invalidate the runs.
const (
	summarySuffix = "\x00\x00"
	runsSuffix    = "\x00\x01"
)

// blockBytes is about how many bytes of runs make one value in the sorter.
const blockBytes = 32 << 10

// Writer collects the samples of files in any order, and then writes their index. It keeps them in
// temporary files. It is not safe for concurrent use, and must be closed.
type Writer struct {
	collected *extsort.Sorter
	files     *extsort.Sorter // the records of the second tree, while the first is written
	scanning  map[*FileScan]bool
}

// NewWriter returns an empty Writer.
func NewWriter(newSorter func() *extsort.Sorter) *Writer {
	return &Writer{collected: newSorter(), files: newSorter(), scanning: map[*FileScan]bool{}}
}

// Close frees the Writer's resources, including the scans that have not ended.
func (w *Writer) Close() {
	for s := range w.scanning {
		_ = s.scanner.Close() // The file is incomplete.
	}
	w.collected.Close()
	w.files.Close()
}

// Describe records a file's summary. Scan and Copy do that themselves.
func (w *Writer) Describe(name string, f File) error {
	return w.collected.Add(name+summarySuffix, f.append(nil))
}

// Copy records a file that another index describes as f.
func (w *Writer) Copy(ctx context.Context, name string, from *Reader, f File) error {
	b := block{sorter: w.collected, key: name + runsSuffix}
	err := from.eachRun(ctx, f, func(r run) error {
		b.add(r.count, r.rest)
		return b.err
	})
	b.flush()
	return cmp.Or(err, b.err, w.Describe(name, f))
}

// block gathers the runs of a file for the sorter. Each run is encoded as its sample count, its length and
// its samples.
type block struct {
	sorter *extsort.Sorter
	key    string
	data   []byte
	err    error // the sorter's first error
}

func (b *block) add(count int64, samples []byte) {
	b.data = append(appendNumbers(b.data, count, int64(len(samples))), samples...)
	if len(b.data) >= blockBytes {
		b.flush()
	}
}

func (b *block) flush() {
	if len(b.data) > 0 && b.err == nil {
		b.err = b.sorter.Add(b.key, b.data)
	}
	b.data = b.data[:0]
}

// FileScan records the samples of a file whose bytes are passed to Feed.
type FileScan struct {
	HasParquet bool // see scan.Sample

	writer  *Writer
	name    string
	scanner *scan.Scanner
	file    File
	run     runEncoder
	block   block
}

// Scan starts the scan of a file. Several scans may be in progress.
func (w *Writer) Scan(name string, kind scan.Kind) *FileScan {
	s := &FileScan{writer: w, name: name, file: File{Kind: kind}, block: block{sorter: w.collected, key: name + runsSuffix}}
	s.scanner = scan.New(kind, func(sample scan.Sample) {
		s.HasParquet = s.HasParquet || sample.HasParquet
		s.run.add(sample)
		if s.run.full() {
			s.endRun()
		}
	})
	w.scanning[s] = true
	return s
}

func (s *FileScan) endRun() {
	if s.run.count > 0 {
		s.block.add(s.run.count, s.run.data)
	}
	s.file.Count += s.run.count
	s.run = runEncoder{data: s.run.data[:0]}
}

// Feed scans the next bytes of the file.
func (s *FileScan) Feed(p []byte) error {
	s.scanner.Feed(p)
	return s.block.err
}

// End ends the file, and returns its summary and whether the file is broken. Content that cannot be
// indexed is not an error.
func (s *FileScan) End() (_ File, broken bool, _ error) {
	delete(s.writer.scanning, s)
	problem := s.scanner.Close()
	s.endRun()
	s.block.flush()
	if problem != nil {
		s.file.Count, s.file.Problem = 0, problem.Error()
	}
	_, broken = errors.AsType[*scan.BrokenError](problem)
	return s.file, broken, cmp.Or(s.block.err, s.writer.Describe(s.name, s.file))
}

// Build writes the index's pages. files yields all regular files of the dataset, which include
// those that were recorded.
func (w *Writer) Build(ctx context.Context, out io.Writer, files iter.Seq2[index.Record, error]) (h index.Samples, err error) {
	nextFile, stop := iter.Pull2(files)
	defer stop()
	b := &build{pages: index.NewSampleBuilder(out), files: w.files, nextFile: nextFile}
	err = w.collected.Each(func(key, value []byte) error {
		name, suffix := key[:len(key)-len(runsSuffix)], key[len(key)-len(runsSuffix):]
		if string(suffix) == summarySuffix {
			return cmp.Or(ctx.Err(), b.beginFile(string(name), value))
		}
		return cmp.Or(ctx.Err(), b.addRuns(value))
	})
	if err != nil {
		return h, err
	}
	if err := b.skipTo(""); err != nil {
		return h, err
	}
	if h.Runs, err = b.pages.EndTree(); err != nil {
		return h, err
	}
	if err := w.files.Each(func(key, value []byte) error { return b.pages.AddRaw(string(key), value) }); err != nil {
		return h, err
	}
	h.Files, err = b.pages.EndTree()
	h.Version, h.Pages, h.Count = Version, b.pages.Pages(), b.count
	return h, err
}

// build merges what a Writer has collected with the list of the dataset's files.
type build struct {
	pages    *index.Builder
	files    *extsort.Sorter
	nextFile func() (index.Record, error, bool)

	file    index.Record // the current file
	summary File         // the current file's summary
	count   int64        // the number of samples written so far
	value   []byte
}

// skipTo makes the named file the current one, and records that those before it have no samples.
// An empty name skips to the end.
func (b *build) skipTo(name string) error {
	for {
		file, err, more := b.nextFile()
		b.file = file
		switch {
		case err != nil || file.Key == name:
			return err
		case !more:
			return Damaged("%q was scanned, but is not in the dataset", name)
		}
		if err := b.files.Add(index.NumericKey(file.Number), nil); err != nil {
			return err
		}
	}
}

func (b *build) beginFile(name string, summary []byte) (err error) {
	if err := b.skipTo(name); err != nil {
		return err
	}
	if b.summary, err = decodeFile(summary); err != nil {
		return err
	}
	b.summary.First = b.count
	return b.files.Add(index.NumericKey(b.file.Number), b.summary.append(nil))
}

func (b *build) addRuns(block []byte) error {
	if b.summary.Count == 0 { // The scan met a problem after these runs.
		return nil
	}
	for d := (decoder{rest: block}); len(d.rest) > 0; {
		count, length := d.number(), d.number()
		if d.bad || length > int64(len(d.rest)) {
			return Damaged("its temporary file has changed")
		}
		b.value = append(appendNumbers(b.value[:0], b.file.Number, b.file.Offset, count), d.rest[:length]...)
		if err := b.pages.AddRaw(index.NumericKey(b.count), b.value); err != nil {
			return err
		}
		b.count += count
		d.rest = d.rest[length:]
	}
	return nil
}
