package memfs

import (
	"io/fs"
	"path"
	"time"
)

// fileInfo is fs.FileInfo of an FS; times are zero.
type fileInfo struct {
	name string // clean path
	size int64  // bytes
	dir  bool
}

func (i fileInfo) Name() string       { return path.Base(i.name) }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) ModTime() time.Time { return time.Time{} }
func (i fileInfo) IsDir() bool        { return i.dir }
func (i fileInfo) Sys() any           { return nil }

func (i fileInfo) Mode() fs.FileMode {
	if i.dir {
		return fs.ModeDir | 0o700
	}
	return 0o600
}

// lock is a lock on a node of an FS.
type lock struct {
	m        *FS
	n        *node
	released bool // guarded by m.mu
}

// Close implements Lock; a second Close does nothing.
func (l *lock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if !l.released {
		delete(l.m.locked, l.n)
	}
	l.released = true
	return nil
}
