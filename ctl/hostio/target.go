package hostio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Target receives a sequence of data and holes. Call Begin, then Write and WriteHole,
// then Commit; call Abort in every case.
type Target struct {
	name string
	note func(string)
	info fs.FileInfo // describes the existing file that name refers to; nil for a new file
	out  output

	private bool

	stdout   io.Writer
	file     *os.File     // nil for a FIFO before Begin, and for a stdout that is not a file
	borrowed bool         // the target is stdout, which the caller closes
	truncate bool         // file has old content after its offset
	temp     *replacement // set if file has a temporary name
}

// output is how one kind of target stores data and holes.
type output interface {
	io.Writer
	hole(ctx context.Context, n int64) error
	finish() error
}

// TargetOptions configure OpenTarget.
type TargetOptions struct {
	Stdout    io.Writer    // what "-" writes to
	Note      func(string) // receives warnings, possibly on another goroutine
	Overwrite bool         // replace an existing regular file
	Private   bool         // only its owner may use a file that the target creates or replaces
}

// OpenTarget opens path for writing.
func OpenTarget(path string, o TargetOptions) (*Target, error) {
	t := &Target{name: path, note: o.Note, stdout: o.Stdout, private: o.Private}
	if err := t.open(path, o); err != nil {
		t.Abort()
		return nil, writeError(err, "create", t.name)
	}
	return t, nil
}

func (t *Target) open(path string, o TargetOptions) (err error) {
	fd, isDescriptor := descriptorOf(path)
	switch {
	case path == "-", isDescriptor && fd == syscall.Stdout:
		t.name, t.borrowed = "standard output", true
		t.file, _ = o.Stdout.(*os.File)
		if t.file == nil {
			return nil
		}
		return t.checkDescriptor(false, false)
	case isDescriptor:
		if t.file, err = duplicate(fd, path); err != nil {
			return err
		}
		return t.checkDescriptor(true, o.Overwrite)
	}
	t.info, err = os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return t.create(resolve(path), o.Overwrite)
	case err != nil:
		return err
	case t.info.IsDir():
		return isDirectory(path)
	case t.info.Mode().IsRegular() && !o.Overwrite:
		return exists(path)
	case t.info.Mode().IsRegular():
		return t.overwrite(resolve(path))
	case isBlockDevice(t.info):
		t.file, err = openBlockDevice(path)
	case t.info.Mode()&fs.ModeNamedPipe != 0: // opening waits for a reader, so Begin does that
		err = unix.Faccessat(unix.AT_FDCWD, path, unix.W_OK, unix.AT_EACCESS)
	default:
		t.file, err = os.OpenFile(path, os.O_WRONLY|syscall.O_NOCTTY, 0)
	}
	return err
}

func isDirectory(path string) error {
	return errs.New(errs.InvalidArgument, "create "+path, "it names a directory").WithHint("name a file, or - for standard output")
}

func exists(path string) error {
	return errs.New(errs.AlreadyExists, "create "+path, "the file exists").WithHint("add --force to overwrite it")
}

// checkDescriptor checks a file that the caller opened. Data goes to its offset, as with
// a shell redirection. If the descriptor was given by name (/dev/fd/N) and has old content after its
// offset, overwrite must be set.
func (t *Target) checkDescriptor(named, overwrite bool) (err error) {
	if t.info, err = t.file.Stat(); err != nil {
		return err
	}
	if openFlags(t.file)&unix.O_ACCMODE == unix.O_RDONLY {
		return errs.New(errs.InvalidArgument, "write "+t.name, "it is open for reading only").WithHint("name a file, or - for standard output")
	}
	if !named || !t.info.Mode().IsRegular() || openFlags(t.file)&unix.O_APPEND != 0 {
		return nil
	}
	_, old, err := remaining(t.file)
	t.truncate = old > 0
	if t.truncate && !overwrite {
		return exists(t.name)
	}
	return err
}

func openFlags(f *os.File) (flags int) {
	_ = control(f, func(fd int) (err error) { // fails only on a closed file, as the next write will
		flags, err = unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		return err
	})
	return flags
}

// Shares reports whether what is written to w would end up among the target's data.
func (t *Target) Shares(w io.Writer) bool { return writesTo(w, t.info) }

// IsPipe reports whether the target is a pipe or a socket, whose reader may close it early.
func (t *Target) IsPipe() bool {
	return t.info != nil && t.info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
}

// IsStdout reports whether the target is standard output, under whatever name.
func (t *Target) IsStdout() bool { return t.borrowed || t.Shares(t.stdout) }

// Begin prepares for size bytes, of which data bytes are not holes. Either may be
// UnknownSize. It refuses a target that is too small, and waits for the reader of a FIFO.
func (t *Target) Begin(ctx context.Context, size, data int64) (err error) {
	if t.file == nil && !t.borrowed {
		t.file, err = Await(ctx, func() (*os.File, error) {
			f, err := os.OpenFile(t.name, os.O_WRONLY, 0)
			return f, writeError(err, "open", t.name)
		})
		if err != nil {
			return err
		}
	}
	t.out, err = Await(ctx, func() (output, error) {
		out, err := t.begin(size, data)
		return out, writeError(err, "write", t.name)
	})
	return err
}

func (t *Target) begin(size, data int64) (output, error) {
	switch {
	case t.file == nil:
		return stream{t.stdout}, nil
	case t.temp == nil && isBlockDevice(t.info):
		return beginBlockDevice(t.file, t.name, size)
	case t.temp == nil && !t.info.Mode().IsRegular():
		return stream{t.file}, nil
	}
	var s unix.Statfs_t
	if control(t.file, func(fd int) error { return unix.Fstatfs(fd, &s) }) == nil && s.Blocks > 0 && !t.truncate {
		if free := int64(s.Bavail) * s.Bsize; free < data { // not an error: zeros and compression may make it fit
			t.note(fmt.Sprintf("%s may not fit: there are %s of data and %s of free space", t.name, layout.SizeText(uint64(data)), layout.SizeText(uint64(free))))
		}
	}
	if t.temp != nil && size > 0 { // find out early if the file system has no files that large
		if err := t.file.Truncate(size); err != nil {
			return nil, err
		}
		return &sparseFile{disk: disk{f: t.file}}, nil
	}
	return beginFile(t.file, t.truncate)
}

// Write writes p. If ctx ends first, p must not be reused.
func (t *Target) Write(ctx context.Context, p []byte) error {
	return Do(ctx, func() error {
		_, err := t.out.Write(p)
		return writeError(err, "write", t.name)
	})
}

// WriteHole writes n zeros, without allocating space where the target allows that.
func (t *Target) WriteHole(ctx context.Context, n int64) error {
	return Do(ctx, func() error { return writeError(t.out.hole(ctx, n), "write", t.name) })
}

// Sparse reports whether WriteHole takes no time, whatever the hole's size.
func (t *Target) Sparse() bool {
	_, sparse := t.out.(*sparseFile)
	return sparse
}

// Commit makes the data durable and gives a new file its name.
func (t *Target) Commit(ctx context.Context) error {
	err := Do(ctx, func() error {
		err := t.out.finish()
		if err == nil && t.file != nil && !t.borrowed {
			err = t.file.Close()
		}
		return writeError(err, "write", t.name)
	})
	if err != nil || t.temp == nil {
		return err
	}
	return writeError(t.temp.commit(), "create", t.name)
}

// Abort releases the target and removes a temporary file. After Commit it does nothing.
func (t *Target) Abort() {
	t.RemoveTemporary()
	if t.file != nil && !t.borrowed {
		t.file.Close()
	}
}

// stream is a pipe, socket, terminal or other character device, or a file that cannot
// have holes.
type stream struct{ io.Writer }

func (s stream) hole(ctx context.Context, n int64) error { return WriteZeros(ctx, s.Writer, n) }

func (s stream) finish() error { return Sync(s.Writer) }

// Sync makes what was written to w durable. Pipes, terminals and the like have nothing to sync.
func Sync(w io.Writer) error {
	syncer, ok := w.(interface{ Sync() error })
	if !ok {
		return nil
	}
	return ignoreUnsupported(syncer.Sync())
}

// ignoreUnsupported returns err, or nil if err only means that the file does not support the operation.
func ignoreUnsupported(err error) error {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
