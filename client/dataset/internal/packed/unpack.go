package packed

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"strake/client/dataset/internal/extsort"
	"strake/internal/errs"
)

// This file decompresses the files of an import. A tar header precedes a file's data and holds
// its size, so each file is decompressed before it is stored: into a temporary file if it is small
// enough, and otherwise once to measure it and once more to store it.

const bufferBytes = 256 << 10

// UnpackSource returns a reader for the compressed bytes of a file, from its start.
type UnpackSource func(context.Context) io.Reader

// Unpacked is a file that is being decompressed in the background. It must be closed.
type Unpacked struct {
	source UnpackSource
	window Window
	cancel context.CancelFunc
	done   chan struct{}

	// The goroutine owns these until it closes done.
	spool *os.File // nil if the file is too large for it
	size  int64
	err   error

	again *cancelableDecoder // the second pass over a large file
}

// Unpack begins to decompress a file. It calls source a second time only if the result has more
// than spoolBytes, which is the most that it stores in tempDir.
func Unpack(ctx context.Context, source UnpackSource, window Window, tempDir string, spoolBytes int64) *Unpacked {
	ctx, cancel := context.WithCancel(ctx)
	f := &Unpacked{source: source, window: window, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(f.done)
		f.err = f.measure(ctx, tempDir, spoolBytes)
		if host := (*fs.PathError)(nil); errs.KindOf(f.err) == errs.Internal && errors.As(f.err, &host) {
			f.err = &errs.Error{Op: "use a temporary file", Kind: errs.Unavailable, Cause: f.err,
				Hint: "set TMPDIR to a writable directory with room for several decompressed files"}
		}
	}()
	return f
}

func (f *Unpacked) measure(ctx context.Context, tempDir string, spoolBytes int64) error {
	plain, err := f.newDecoder(ctx)
	if err != nil {
		return err
	}
	defer plain.Close()
	if f.spool, err = extsort.TempFile(tempDir); err != nil {
		return err
	}
	if f.size, err = io.Copy(f.spool, io.LimitReader(plain, spoolBytes)); err != nil || f.size < spoolBytes {
		return err
	}
	f.spool.Close()
	f.spool = nil
	rest, err := io.Copy(io.Discard, plain)
	f.size += rest
	return err
}

// Open waits until the file's size is known, and returns its content, which is valid until Close.
func (f *Unpacked) Open(ctx context.Context) (_ io.Reader, size int64, err error) {
	<-f.done
	switch {
	case f.err != nil:
		return nil, 0, f.err
	case f.spool != nil:
		return io.NewSectionReader(f.spool, 0, f.size), f.size, nil
	}
	f.again, err = f.newDecoder(ctx)
	return f.again, f.size, err
}

// Close stops the work, and frees the temporary file.
func (f *Unpacked) Close() {
	f.cancel()
	<-f.done
	if f.spool != nil {
		f.spool.Close()
	}
	if f.again != nil {
		f.again.Close()
	}
}

// cancelableDecoder is a decompressor that can be canceled, and whose errors have a kind.
type cancelableDecoder struct {
	io.ReadCloser
	canceled func() error
}

func (f *Unpacked) newDecoder(ctx context.Context) (*cancelableDecoder, error) {
	plain, err := Decompress(bufio.NewReaderSize(f.source(ctx), bufferBytes), f.window)
	if err != nil {
		return nil, explain(err)
	}
	if plain == nil {
		return nil, errs.New(errs.InvalidArgument, "", "it is not compressed with gzip, zstd, bzip2 or xz, although its name says so").
			WithHint("check that it was downloaded whole; rename it if it is already decompressed, or leave it out with --exclude")
	}
	return &cancelableDecoder{plain, ctx.Err}, nil
}

func (d *cancelableDecoder) Read(p []byte) (int, error) {
	if err := d.canceled(); err != nil {
		return 0, err
	}
	n, err := d.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = explain(err)
	}
	return n, err
}

// explain gives a decompressor's error a kind. The errors of an UnpackSource, and some of Decompress, already have one.
func explain(err error) error {
	if errs.KindOf(err) != errs.Internal {
		return err
	}
	return errs.New(errs.Corrupt, "", "it is truncated or corrupt: %v", err).WithHint("get an intact copy or leave it out with --exclude, and the import resumes")
}
