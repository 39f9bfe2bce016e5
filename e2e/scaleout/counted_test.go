package scaleout

import (
	"sync/atomic"

	"strake/internal/vfs"
)

// countedDisk adds up the bytes that are written to a disk: shards, logs and indexes.
type countedDisk struct {
	vfs.FS
	written *atomic.Int64
}

func (d countedDisk) Create(path string) (vfs.File, error) { return d.wrap(d.FS.Create(path)) }
func (d countedDisk) Open(path string) (vfs.File, error)   { return d.wrap(d.FS.Open(path)) }

func (d countedDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countedFile{f, d.written}, nil
}

type countedFile struct {
	vfs.File
	written *atomic.Int64
}

func (f countedFile) WriteAt(p []byte, off int64) (int, error) {
	return f.count(f.File.WriteAt(p, off))
}

func (f countedFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	return f.count(f.File.WritevAt(bufs, off))
}

func (f countedFile) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	return f.count(f.File.WriteDirect(p, off, durable))
}

func (f countedFile) count(n int, err error) (int, error) {
	f.written.Add(int64(n))
	return n, err
}
