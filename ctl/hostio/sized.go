package hostio

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// ErrChanged marks the error for a source that has changed while it was read.
const ErrChanged errs.Reason = "source-changed"

// sizedFile reads a regular file or block device up to the size it had when it was opened. It fails if the file
// shrinks meanwhile, or changes in another way without SourceOptions.MayChange.
type sizedFile struct {
	f       *os.File
	name    string
	opened  fs.FileInfo
	options SourceOptions
	at, end int64
	dataEnd int64 // the bytes from at to here are known to be data
}

// Read implements io.Reader.
func (s *sizedFile) Read(p []byte) (int, error) {
	if s.at == s.end {
		return 0, s.finish()
	}
	n, err := s.f.ReadAt(p[:min(int64(len(p)), s.end-s.at)], s.at)
	s.at += int64(n)
	if err == io.EOF {
		return n, s.shrunk(s.at)
	}
	return n, readError(err, s.name)
}

func (s *sizedFile) shrunk(size int64) error {
	return s.changed(fmt.Sprintf("shrank by %d bytes", s.end-size))
}

func (s *sizedFile) changed(how string) error {
	return ErrChanged.Mark(errs.New(errs.Conflict, "read "+s.name, "the file %s while it was read", how).WithHint("stop what writes to it"))
}

// finish returns io.EOF unless the file has changed. It leaves the file's offset at the end,
// as a plain reader of standard input would.
func (s *sizedFile) finish() error {
	info, err := s.f.Stat()
	if err == nil {
		_, err = s.f.Seek(s.end, io.SeekStart)
	}
	switch {
	case err != nil:
		return readError(err, s.name)
	case !info.Mode().IsRegular():
	case info.Size() < s.opened.Size():
		return s.shrunk(info.Size())
	case info.Size() > s.end || !info.ModTime().Equal(s.opened.ModTime()):
		if !s.options.MayChange {
			return s.changed("changed")
		}
		s.options.Note(s.name + " changed while it was read: the copy may be inconsistent, and lacks anything that was appended")
	}
	return io.EOF
}

// seek returns where the next data or hole begins at or after an offset, at most at the end. A file that
// cannot report its holes is treated as all data.
func (s *sizedFile) seek(at int64, whence int) int64 {
	next, err := s.f.Seek(at, whence)
	switch {
	case errors.Is(err, syscall.ENXIO) && whence == unix.SEEK_DATA && s.opened.Mode().IsRegular():
		// The last hole ends with the file, which may have shrunk.
		size, _ := s.f.Seek(0, io.SeekEnd) // if this fails, the next Read reports any error
		return min(max(size, at), s.end)
	case whence == unix.SEEK_DATA && (err != nil || next < at):
		return at
	case whence == unix.SEEK_HOLE && (err != nil || next <= at):
		return s.end
	}
	return min(next, s.end)
}

func (s *sizedFile) countHoles() (n int64) {
	for at := s.at; at < s.end; {
		data := s.seek(at, unix.SEEK_DATA)
		n += data - at
		at = s.seek(data, unix.SEEK_HOLE)
	}
	return n
}

func (s *sizedFile) skipHole(limit int64) int64 {
	if s.at < s.dataEnd {
		return 0
	}
	n := min(limit, s.seek(s.at, unix.SEEK_DATA)-s.at)
	s.at += n
	return n
}

// untilHole returns how much to read next, at most limit. At the end of the file it returns limit, so
// that the read reports io.EOF.
func (s *sizedFile) untilHole(limit int64) int64 {
	if s.at == s.end {
		return limit
	}
	if s.at >= s.dataEnd {
		s.dataEnd = s.seek(s.at, unix.SEEK_HOLE)
	}
	return min(limit, s.dataEnd-s.at)
}
