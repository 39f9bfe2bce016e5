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
)

// UnknownSize is the size of a source that must be read to its end to learn its size.
const UnknownSize = -1

// Source is a sequence of data and holes.
type Source struct {
	Size    int64 // in bytes, or UnknownSize
	Holes   int64 // bytes of Size that are holes
	Archive bool  // the source is a tar stream of a directory, so it changes if the directory does

	name   string
	reader io.Reader
	sized  *sizedFile // the reader, if it is a regular file or a block device
	closer io.Closer  // nil for standard input

	omitted int64 // length of the hole at the current position, which reader does not supply
}

// SourceOptions configure OpenSource.
type SourceOptions struct {
	Stdin     io.Reader    // what "-" reads
	Note      func(string) // receives warnings, possibly on another goroutine
	Archive   bool         // read a directory as a tar stream instead of refusing it
	MayChange bool         // accept a file that changes while it is read, and a device that is in use
}

// OpenSource opens path for reading. It waits for the writer of a FIFO.
func OpenSource(ctx context.Context, path string, o SourceOptions) (*Source, error) {
	return Await(ctx, func() (*Source, error) {
		s := &Source{Size: UnknownSize, name: path}
		if err := s.open(path, o); err != nil {
			s.Close()
			return nil, readError(err, s.name)
		}
		return s, nil
	})
}

func (s *Source) open(path string, o SourceOptions) error {
	if path == "-" {
		s.name, s.reader = "standard input", o.Stdin
	} else {
		f, err := openForReading(path)
		if err != nil {
			return err
		}
		s.reader, s.closer = f, f
	}
	f, ok := s.reader.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir() && (path == "-" || !o.Archive):
		return errs.New(errs.InvalidArgument, "read "+s.name, "it is a directory").WithHint("name a file instead")
	case info.IsDir():
		s.Close()
		return s.openDirectory(path, o)
	case isBlockDevice(info), info.Mode().IsRegular() && !generated(f, info):
		return s.openSized(f, info, o)
	}
	return nil
}

// openForReading opens a path. A file behind /dev/fd/N is read from its start, as by cat.
func openForReading(path string) (*os.File, error) {
	fd, ok := descriptorOf(path)
	if !ok {
		return os.Open(path)
	}
	if info, err := os.Stat(path); err == nil && inherited(fd) && (info.Mode().IsRegular() || isBlockDevice(info)) {
		if f, err := os.Open(path); err == nil {
			return f, nil
		}
	}
	return duplicate(fd, path)
}

// generated reports whether a regular file's size is unrelated to the length of its content, as in
// /proc (0 bytes) and /sys (4096 bytes).
func generated(f *os.File, info fs.FileInfo) bool {
	var s unix.Statfs_t
	err := control(f, func(fd int) error { return unix.Fstatfs(fd, &s) })
	return err == nil && s.Blocks == 0 && info.Size() == 0 || s.Type == unix.SYSFS_MAGIC
}

func (s *Source) openSized(f *os.File, info fs.FileInfo, o SourceOptions) error {
	offset, n, err := remaining(f)
	if err != nil {
		return err
	}
	if isBlockDevice(info) {
		if offset+n == 0 {
			return errs.New(errs.InvalidArgument, "read "+s.name, "the block device has a size of 0").WithHint("check its name with lsblk")
		}
		if claimed(f) && !o.MayChange {
			return ErrChanged.Mark(errs.New(errs.Busy, "read "+s.name, "the device is mounted or in use, so its copy could be inconsistent").WithHint("unmount it"))
		}
	}
	s.sized = &sizedFile{f: f, name: s.name, opened: info, options: o, at: offset, end: offset + n}
	s.reader, s.Size, s.Holes = s.sized, n, s.sized.countHoles()
	return nil
}

// claimed reports whether a file system, RAID array or the like holds a block device.
func claimed(f *os.File) bool {
	return errors.Is(control(f, func(fd int) error {
		probe, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDONLY|os.O_EXCL, 0)
		if err != nil {
			return err
		}
		return probe.Close()
	}), syscall.EBUSY)
}

// SkipHole moves past at most limit bytes of the hole at the current position, and
// returns how many. It returns 0 if data or the end comes next.
func (s *Source) SkipHole(limit int64) int64 {
	if s.sized == nil {
		n := min(s.omitted, limit)
		s.omitted -= n
		return n
	}
	return s.sized.skipHole(limit)
}

// Fill reads until p is full, a hole begins, the source ends (io.EOF) or ctx ends. The
// first n bytes are valid in every case. After an error the rest of p must be left alone.
func (s *Source) Fill(ctx context.Context, p []byte) (n int, err error) {
	if s.sized != nil {
		p = p[:s.sized.untilHole(int64(len(p)))]
	}
	for n < len(p) && err == nil {
		var more int
		rest := p[n:]
		more, err = Await(ctx, func() (int, error) { return s.read(rest) })
		n += more
	}
	return n, err
}

func (s *Source) read(p []byte) (int, error) {
	n, err := s.reader.Read(p)
	if err == io.EOF {
		return n, err
	}
	return n, readError(err, s.name)
}

// Reader returns the source as a plain stream that fails when ctx ends.
func (s *Source) Reader(ctx context.Context) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		own := make([]byte, len(p)) // an abandoned read must not write to p later
		n, err := Await(ctx, func() (int, error) { return s.read(own) })
		return copy(p, own[:n]), err
	})
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Close releases the source. Nothing was written to it, so there is no error to report.
func (s *Source) Close() {
	if s.closer != nil {
		s.closer.Close()
		s.closer = nil
	}
}
