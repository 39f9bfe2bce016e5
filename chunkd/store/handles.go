package store

import (
	"sync"
	"sync/atomic"

	"strake/chunkd/format"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// maxHandles bounds the data files that stay open.
const maxHandles = 512

// fileName names a data file.
type fileName struct {
	key        layout.ShardKey
	generation layout.Generation
}

func (n fileName) path() string { return shardDir + "/" + format.ShardFileName(n.key, n.generation) }

// handle is an open data file. A file with un-synced bytes is retained by its
// shard, so that the descriptor that learns of a failed write-back is the one
// that is synced.
type handle struct {
	vfs.File
	name   fileName
	spread atomic.Bool // the file was given its full length
	// Guarded by handles.mu:
	refs       int
	dead       bool    // the file was removed: close with the last reference
	prev, next *handle // in the ring of idle handles while refs is 0, else nil
}

// link puts f before at in a ring; unlink takes it out. The ring's links are in
// the handles, so that a read allocates nothing.
func (f *handle) link(at *handle) {
	f.prev, f.next = at.prev, at
	f.prev.next, f.next.prev = f, f
}

func (f *handle) unlink() {
	f.prev.next, f.next.prev = f.next, f.prev
	f.prev, f.next = nil, nil
}

// stretch gives the file the length that its shard may reach, without space for it.
// Writes that lengthen a file hold up others, and whoever syncs it writes the new
// length too. It is done once for each time that the file is opened.
func (f *handle) stretch(length int64) error {
	if f.spread.Swap(true) {
		return nil
	}
	return f.Truncate(length)
}

// handles keeps a bounded number of data files open.
type handles struct {
	fs    vfs.FS
	most  int // files; those in use are never closed
	mu    sync.Mutex
	open  map[fileName]*handle
	idle  handle // the ring's head; oldest first
	idles int
}

func newHandles(fsys vfs.FS, most int) *handles {
	h := &handles{fs: fsys, most: most, open: map[fileName]*handle{}}
	h.idle.prev, h.idle.next = &h.idle, &h.idle
	return h
}

// acquire opens a data file, or shares the open one. release must follow.
func (h *handles) acquire(name fileName) (*handle, error) {
	if f := h.share(name); f != nil {
		return f, nil
	}
	file, err := h.fs.Open(name.path())
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.open[name]; f != nil { // another caller was faster
		h.retainLocked(f)
		return f, file.Close()
	}
	f := &handle{File: file, name: name, refs: 1}
	h.open[name] = f
	return f, nil
}

func (h *handles) share(name fileName) *handle {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.open[name]
	if f != nil {
		h.retainLocked(f)
	}
	return f
}

func (h *handles) retain(f *handle) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.retainLocked(f)
}

func (h *handles) retainLocked(f *handle) {
	if f.next != nil {
		f.unlink()
		h.idles--
	}
	f.refs++
}

// release gives a reference back and closes what is too much. The error of a
// Close says nothing: what mattered was synced.
func (h *handles) release(f *handle) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f.refs--; f.refs > 0 {
		return
	}
	if f.dead {
		_ = f.Close()
		return
	}
	f.link(&h.idle)
	h.idles++
	h.trimLocked(h.most)
}

// shed closes all idle files.
func (h *handles) shed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.trimLocked(0)
}

// trimLocked closes idle files, oldest first, until at most so many files are open.
func (h *handles) trimLocked(most int) {
	for h.idles > 0 && len(h.open) > most {
		oldest := h.idle.next
		oldest.unlink()
		h.idles--
		delete(h.open, oldest.name)
		_ = oldest.Close()
	}
}

// forget closes a file that was removed, once nobody uses it, and tells how many do.
func (h *handles) forget(name fileName) (users int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.open[name]
	if f == nil {
		return 0
	}
	delete(h.open, name)
	f.dead = true
	if f.next != nil {
		f.unlink()
		h.idles--
		_ = f.Close()
	}
	return f.refs
}

// close closes all files; nobody may use one any more.
func (h *handles) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.open {
		_ = f.Close()
	}
	clear(h.open)
	h.idle.prev, h.idle.next, h.idles = &h.idle, &h.idle, 0
}
