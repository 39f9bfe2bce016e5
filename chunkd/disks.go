package chunkd

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/vfs"
)

// shared returns a function that opens directories of the real file system. Directories on the same disk
// get equal shares of its space.
func shared() func(dir string) (vfs.FS, error) {
	var disks sync.Map // device number -> *atomic.Int64, the directories on it
	return func(dir string) (vfs.FS, error) {
		below, err := vfs.NewOS(dir)
		if err != nil {
			return nil, err
		}
		var st unix.Stat_t
		if err := unix.Stat(dir, &st); err != nil {
			return nil, err
		}
		count, _ := disks.LoadOrStore(st.Dev, new(atomic.Int64))
		part := diskPart{below, count.(*atomic.Int64)}
		part.parts.Add(1)
		return part, nil
	}
}

// diskPart is a directory's share of its disk. Directories are counted as they are opened,
// because examining them all beforehand would block on a hung one.
type diskPart struct {
	vfs.FS
	parts *atomic.Int64
}

// Usage implements vfs.FS.
func (p diskPart) Usage() (vfs.Usage, error) { return vfs.NewShare(p.FS, int(p.parts.Load())).Usage() }

// oneAtATime serializes calls of open, except that none waits longer than a second.
func oneAtATime(open func(string) (vfs.FS, error)) func(string) (vfs.FS, error) {
	sem := make(chan struct{}, 1)
	return func(dir string) (vfs.FS, error) {
		select {
		case sem <- struct{}{}:
			defer func() { <-sem }()
		case <-time.After(time.Second):
		}
		return open(dir)
	}
}
