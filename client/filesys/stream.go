package filesys

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"syscall"

	"strake/client/internal/iofs"
)

// Stream is an open file with the methods of package io. Read, Write and Seek share an offset, and
// must not be called concurrently. Close is [File.Close], so a writer must check its error.
// Once the file is closed, every method fails with [fs.ErrClosed].
//
// If the file was opened with O_APPEND, Write appends and WriteAt fails, as with an [os.File].
type Stream interface {
	io.ReadWriteSeeker
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// Stream returns the file as a source or target for [io.Copy], encoders and the like. Each stream
// has its own offset, which starts at 0, and uses ctx for all of its I/O. It adds no buffer, so
// [File.Sync] and [File.Close] cover everything that was written to it.
func (f *File) Stream(ctx context.Context) Stream {
	bound := boundFile{ctx, f}
	return &stream{iofs.NewFile(f.name, bound), bound}
}

// stream adds writing to an iofs.File. It needs no ReadFrom, because the node gathers small writes.
type stream struct {
	*iofs.File
	bound boundFile
}

func (s *stream) appends() bool { return s.bound.file.flag&os.O_APPEND != 0 }

// Seek also notices that the file was closed other than through this stream.
func (s *stream) Seek(offset int64, whence int) (int64, error) {
	if s.bound.closed() {
		return 0, iofs.PathError("seek", s.bound.file.name, fs.ErrClosed)
	}
	return s.File.Seek(offset, whence)
}

func (s *stream) Write(p []byte) (int, error) {
	if err := s.bound.check("write"); err != nil {
		return 0, err
	}
	offset, err := s.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	n, err := s.bound.WriteAt(p, offset)
	offset += int64(n)
	if s.appends() && n > 0 {
		offset = s.bound.file.Size()
	}
	_, seekErr := s.Seek(offset, io.SeekStart)
	return n, cmp.Or(err, seekErr)
}

func (s *stream) WriteAt(p []byte, offset int64) (int, error) {
	if s.appends() && !s.bound.closed() {
		return 0, iofs.PathError("write", s.bound.file.name, syscall.EINVAL)
	}
	return s.bound.WriteAt(p, offset)
}
