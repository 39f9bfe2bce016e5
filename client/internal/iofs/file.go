package iofs

import (
	"io"
	"io/fs"
	"sync/atomic"
)

// The buffer of WriteTo is as large as the rest of the file, within these bounds. One read of the largest
// size spans many chunk servers, whereas the 32 KiB of io.Copy would reach one at a time.
const (
	minCopyBytes = 4 << 10
	maxCopyBytes = 4 << 20
)

// Content is an open regular file. Its errors, other than io.EOF, are of type *fs.PathError.
type Content interface {
	io.ReaderAt
	io.Closer
	// Info describes the file as it is now, without any I/O.
	Info() fs.FileInfo
}

// File adds an offset to a Content. The methods that use the offset, which are Read, Seek and
// WriteTo, must not be called concurrently.
type File struct {
	name    string
	content Content
	offset  int64
	closed  atomic.Bool
	buffer  *readBuffer // nil if the content may change
}

// NewFile returns a file at offset 0.
func NewFile(name string, content Content) *File { return &File{name: name, content: content} }

// NewImmutableFile is NewFile for content that never changes, which lets Read fetch ahead.
func NewImmutableFile(name string, content Content) *File {
	return &File{name: name, content: content, buffer: &readBuffer{}}
}

// Stat implements fs.File.
func (f *File) Stat() (fs.FileInfo, error) {
	if f.closed.Load() {
		return nil, PathError("stat", f.name, fs.ErrClosed)
	}
	return f.content.Info(), nil
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (int, error) {
	if f.closed.Load() {
		return 0, PathError("read", f.name, fs.ErrClosed)
	}
	return f.content.ReadAt(p, offset)
}

// Read implements io.Reader. Like os.File, it never returns io.EOF together with data.
func (f *File) Read(p []byte) (n int, err error) {
	if f.buffer == nil {
		n, err = f.ReadAt(p, f.offset)
	} else {
		n, err = f.buffer.readAt(f, p, f.offset)
	}
	f.offset += int64(n)
	if n > 0 && err == io.EOF {
		return n, nil
	}
	return n, err
}

// Seek implements io.Seeker.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	if f.closed.Load() {
		return 0, PathError("seek", f.name, fs.ErrClosed)
	}
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += f.offset
	case io.SeekEnd:
		offset += f.content.Info().Size()
	default:
		return 0, PathError("seek", f.name, fs.ErrInvalid)
	}
	if offset < 0 { // A sum that overflows is negative too.
		return 0, PathError("seek", f.name, fs.ErrInvalid)
	}
	f.offset = offset
	return offset, nil
}

// WriteTo implements io.WriterTo, which makes io.Copy use large reads.
func (f *File) WriteTo(w io.Writer) (int64, error) {
	rest := f.content.Info().Size() - f.offset
	buffer := make([]byte, min(max(rest, minCopyBytes), maxCopyBytes))
	// The wrappers hide ReadFrom and WriteTo, with which io.CopyBuffer would ignore the buffer.
	return io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{f}, buffer)
}

// Close implements fs.File.
func (f *File) Close() error {
	wasClosed := f.closed.Swap(true)
	if wasClosed {
		return PathError("close", f.name, fs.ErrClosed)
	}
	return f.content.Close()
}
