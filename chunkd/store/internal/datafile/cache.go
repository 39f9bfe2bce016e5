package datafile

import (
	"sync"
	"sync/atomic"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// MaxOpen is the default number of data files that stay open.
const MaxOpen = 512

// Name identifies a data file.
type Name struct {
	Key        layout.ShardKey
	Generation layout.Generation
}

func (n Name) Path() string { return device.ShardDir + "/" + format.ShardFileName(n.Key, n.Generation) }

// File is an open data file. A shard retains its file while it has unsynced bytes, so that the sync
// uses the descriptor to which the kernel reports a failed write-back.
type File struct {
	vfs.File
	name     Name
	extended atomic.Bool // Extend has been called
	// Guarded by its partition's lock:
	refs       int
	dead       bool  // the file was removed: close with the last reference
	prev, next *File // in the ring of idle handles while refs is 0, else nil
}

// link inserts f before at in a ring, and unlink removes it. The links are stored in the handles, so that a read
// allocates nothing.
func (f *File) link(at *File) {
	f.prev, f.next = at.prev, at
	f.prev.next, f.next.prev = f, f
}

func (f *File) unlink() {
	f.prev.next, f.next.prev = f.next, f.prev
	f.prev, f.next = nil, nil
}

// Extend gives the file the length that its shard may reach, without allocating space. Writes
// that lengthen a file block other writes and make syncs slower. It acts once per open.
func (f *File) Extend(length int64) error {
	if f.extended.Swap(true) {
		return nil
	}
	return f.Truncate(length)
}

// Cache keeps a bounded number of data files open. Opening and closing a file may wait for the
// device, so neither is done under its lock.
type Cache struct {
	fs         vfs.FS
	partitions []partition
}

// A large Cache has a partition for each partitionFiles files, so that reads do not all take one lock.
const partitionFiles, maxPartitions = 512, 32

// partition holds the files whose names hash to it.
type partition struct {
	most  int // limit on open files; files in use are never closed
	mu    sync.Mutex
	open  map[Name]*File
	idle  File // the ring's head; oldest first
	idles int
}

func NewCache(fsys vfs.FS, most int) *Cache {
	c := &Cache{fs: fsys, partitions: make([]partition, min(max(most/partitionFiles, 1), maxPartitions))}
	for i := range c.partitions {
		h := &c.partitions[i]
		h.most, h.open = most/len(c.partitions), map[Name]*File{}
		h.idle.prev, h.idle.next = &h.idle, &h.idle
	}
	return c
}

func (c *Cache) partitionOf(name Name) *partition {
	return &c.partitions[uint64(name.Key.Segment)*0x9e3779b97f4a7c15>>32%uint64(len(c.partitions))]
}

// Acquire opens a data file, or shares the open one. Release must follow.
func (c *Cache) Acquire(name Name) (*File, error) {
	if f := c.Share(name); f != nil {
		return f, nil
	}
	file, err := c.fs.Open(name.Path())
	if err != nil {
		return nil, err
	}
	file.Sector() // opens the descriptor for direct I/O, so that sharing the file never waits
	h := c.partitionOf(name)
	h.mu.Lock()
	f := h.open[name]
	if f != nil { // another caller was faster
		h.retainLocked(f)
		h.mu.Unlock()
		return f, file.Close()
	}
	f = &File{File: file, name: name, refs: 1}
	h.open[name] = f
	surplus := h.trimLocked(h.most)
	h.mu.Unlock()
	closeAll(surplus)
	return f, nil
}

// Share is like Acquire, but returns nil if the file is not already open.
func (c *Cache) Share(name Name) *File {
	h := c.partitionOf(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.open[name]
	if f != nil {
		h.retainLocked(f)
	}
	return f
}

func (c *Cache) Retain(f *File) {
	h := c.partitionOf(f.name)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retainLocked(f)
}

func (h *partition) retainLocked(f *File) {
	if f.next != nil {
		f.unlink()
		h.idles--
	}
	f.refs++
}

// Release drops a reference, and closes the files that are no longer needed.
func (c *Cache) Release(f *File) { closeAll(c.release(f)) }

// ReleaseAsync is Release for a caller that must not wait for the device.
func (c *Cache) ReleaseAsync(f *File) {
	if surplus := c.release(f); len(surplus) > 0 {
		go closeAll(surplus)
	}
}

// release returns the files to close.
func (c *Cache) release(f *File) []*File {
	h := c.partitionOf(f.name)
	h.mu.Lock()
	defer h.mu.Unlock()
	f.refs--
	if f.refs > 0 {
		return nil
	}
	if f.dead {
		return []*File{f}
	}
	f.link(&h.idle)
	h.idles++
	return h.trimLocked(h.most)
}

// closeAll ignores errors, because all acknowledged data has been synced.
func closeAll(files []*File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// CloseIdle closes all idle files.
func (c *Cache) CloseIdle() {
	for i := range c.partitions {
		h := &c.partitions[i]
		h.mu.Lock()
		idle := h.trimLocked(0)
		h.mu.Unlock()
		closeAll(idle)
	}
}

// trimLocked drops idle files, oldest first, down to a total of most. The caller must close them.
func (h *partition) trimLocked(most int) (dropped []*File) {
	for h.idles > 0 && len(h.open) > most {
		oldest := h.idle.next
		oldest.unlink()
		h.idles--
		delete(h.open, oldest.name)
		dropped = append(dropped, oldest)
	}
	return dropped
}

// Forget drops a removed file, which closes with its last user. It returns the number of
// users.
func (c *Cache) Forget(name Name) (users int) {
	h := c.partitionOf(name)
	h.mu.Lock()
	f := h.open[name]
	if f == nil {
		h.mu.Unlock()
		return 0
	}
	delete(h.open, name)
	f.dead, users = true, f.refs
	h.retainLocked(f)
	h.mu.Unlock()
	c.Release(f)
	return users
}

// Close closes all files. None may be in use.
func (c *Cache) Close() {
	for i := range c.partitions {
		h := &c.partitions[i]
		h.mu.Lock()
		for _, f := range h.open {
			_ = f.Close()
		}
		clear(h.open)
		h.idle.prev, h.idle.next, h.idles = &h.idle, &h.idle, 0
		h.mu.Unlock()
	}
}

// Len returns how many files are open.
func (c *Cache) Len() (n int) {
	for i := range c.partitions {
		h := &c.partitions[i]
		h.mu.Lock()
		n += len(h.open)
		h.mu.Unlock()
	}
	return n
}
