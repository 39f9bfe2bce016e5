package daemoncmd

import (
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"

	"strake/internal/vfs"
)

// limited returns a function that opens devices which report a size of at most limit, however large the
// underlying file system is. It is for a directory that shares its disk with other users. The store refuses
// writes beyond the limit, as it would on a disk of that size.
func limited(limit uint64) func(dir string) (vfs.FS, error) {
	return func(dir string) (vfs.FS, error) {
		below, err := vfs.NewOS(dir)
		if err != nil {
			return nil, err
		}
		return &limitedFS{FS: below, dir: dir, limit: limit}, nil
	}
}

// limitedFS is a file system that overrides Usage.
type limitedFS struct {
	vfs.FS
	dir   string
	limit uint64

	mu   sync.Mutex
	next *measure // guarded by mu: starts after the walk in progress; nil if no caller waits
	busy sync.Mutex
}

// measure is one walk over the directory, shared by all callers that asked before it began. A caller's result
// therefore includes everything that was written before its call.
type measure struct {
	once sync.Once
	used uint64 // bytes of the directory's files on the disk
	err  error
}

// Usage reports the limit as the total size. The free space is what is left of the limit or of the underlying
// disk, whichever is less.
func (l *limitedFS) Usage() (vfs.Usage, error) {
	u, err := l.FS.Usage()
	if err != nil {
		return u, err
	}
	m := l.join()
	m.once.Do(func() { l.walk(m) })
	return vfs.Usage{Total: min(u.Total, l.limit), Free: min(u.Free, l.limit-min(m.used, l.limit))}, m.err
}

func (l *limitedFS) join() *measure {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = &measure{}
	}
	return l.next
}

// walk adds up the blocks that the directory's files take on the disk.
func (l *limitedFS) walk(m *measure) {
	l.busy.Lock()
	defer l.busy.Unlock()
	l.mu.Lock()
	l.next = nil // later callers need a new walk
	l.mu.Unlock()
	m.err = filepath.WalkDir(l.dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // it was removed during the walk
		}
		if info, err := d.Info(); err == nil {
			m.used += uint64(info.Sys().(*syscall.Stat_t).Blocks) * 512
		}
		return nil
	})
}
