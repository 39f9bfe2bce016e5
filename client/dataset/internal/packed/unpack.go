package packed

import (
	"bufio"
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"strake/client/dataset/internal/extsort"
	"strake/internal/errs"
)

// This file unpacks the files of an import. A tar header precedes a file's data and holds
// its size, so each file is unpacked before it is stored: into a temporary file if it is small
// enough, and otherwise once to measure it and once more to store it.

const bufferBytes = 256 << 10

// An Unpacker writes the content of a file, the same each time. Its errors and those of the writer have a kind.
type Unpacker func(context.Context, io.Writer) error

// Unpacked is a file that is being unpacked in the background. It must be closed.
type Unpacked struct {
	unpack Unpacker
	first  *spool // The first pass owns it, and err, until it closes measured.
	err    error

	measured chan struct{}
	stops    []func() // each ends a pass
	passes   sync.WaitGroup
}

// Unpack begins to unpack a file. It calls unpack a second time only if the result has
// spoolBytes or more, which is the most that it stores in tempDir.
func Unpack(ctx context.Context, unpack Unpacker, tempDir string, spoolBytes int64) *Unpacked {
	ctx, cancel := context.WithCancel(ctx)
	f := &Unpacked{unpack: unpack, first: &spool{limit: spoolBytes, canceled: ctx.Err}, measured: make(chan struct{}), stops: []func(){cancel}}
	f.passes.Go(func() {
		defer close(f.measured)
		f.first.file, f.err = extsort.TempFile(tempDir)
		if f.err != nil {
			f.err = TempFileError(f.err)
			return
		}
		f.err = unpack(ctx, f.first)
	})
	return f
}

// Measured is closed when the first pass has ended.
func (f *Unpacked) Measured() <-chan struct{} { return f.measured }

// Size returns how many bytes the first pass has produced so far.
func (f *Unpacked) Size() int64 { return f.first.size.Load() }

// Open waits for the first pass, and returns the file's content, which is valid until Close.
func (f *Unpacked) Open(ctx context.Context) (io.Reader, error) {
	<-f.measured
	switch {
	case f.err != nil:
		return nil, f.err
	case f.first.file != nil:
		return io.NewSectionReader(f.first.file, 0, f.Size()), nil
	}
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	f.stops = append(f.stops, cancel, func() { r.Close() })
	f.passes.Go(func() { w.CloseWithError(f.unpack(ctx, w)) })
	return r, nil
}

// Close stops the work, and frees the temporary file.
func (f *Unpacked) Close() {
	for _, stop := range f.stops {
		stop()
	}
	f.passes.Wait()
	if f.first.file != nil {
		f.first.file.Close()
	}
}

// spool counts what is written to it, and keeps it in a file for as long as it is less than the limit.
type spool struct {
	file     *os.File // nil once the limit is reached
	limit    int64
	size     atomic.Int64
	canceled func() error
}

func (s *spool) Write(p []byte) (int, error) {
	if err := s.canceled(); err != nil {
		return 0, err
	}
	size := s.size.Add(int64(len(p)))
	if s.file != nil && size >= s.limit {
		s.file.Close()
		s.file = nil
	}
	if s.file == nil {
		return len(p), nil
	}
	n, err := s.file.Write(p)
	return n, TempFileError(err)
}

// TempFileError gives a kind to an error of a temporary file. Other errors already have one.
func TempFileError(err error) error {
	if errs.KindOf(err) != errs.Internal {
		return err
	}
	return &errs.Error{Op: "use a temporary file", Kind: errs.Unavailable, Cause: err,
		Hint: "set TMPDIR to a writable directory with room for several unpacked files"}
}

// Decompressor returns the Unpacker of a compressed file. source returns a reader for the file, from its start.
func Decompressor(source func(context.Context) io.Reader, window Window) Unpacker {
	return func(ctx context.Context, w io.Writer) error {
		plain, err := Decompress(bufio.NewReaderSize(source(ctx), bufferBytes), window)
		if err != nil {
			return explain(err)
		}
		if plain == nil {
			return errs.New(errs.InvalidArgument, "", "it is not compressed with gzip, zstd, bzip2 or xz, although its name says so").
				WithHint("check that it was downloaded whole; rename it if it is already decompressed, or leave it out with --exclude")
		}
		defer plain.Close()
		_, err = io.CopyBuffer(w, plain, make([]byte, bufferBytes))
		return explain(err)
	}
}

// explain gives a decompressor's error a kind. The errors of a source, and some of Decompress, already have one.
func explain(err error) error {
	if errs.KindOf(err) != errs.Internal {
		return err
	}
	return errs.New(errs.Corrupt, "", "it is truncated or corrupt: %v", err).WithHint("get an intact copy or leave it out with --exclude, and the import resumes")
}
