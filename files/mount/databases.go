package mount

import (
	"context"
	"slices"
	"syscall"

	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/locks"
	"strake/files/node"
)

// SQLite in WAL mode and LMDB coordinate their processes through a file that all of them map. Two nodes
// cannot share memory in this way, and because their locks work, the processes would not notice the
// problem. FUSE does not report mappings, so the mount knows these files by their names, and restricts each
// to one node with a lock of the kind locks.OneNode.
//
// LMDB can read without its shared memory, and does so if opening that fails with EROFS. That is
// safe while there is no writer. So the mount takes a lock of the kind locks.Group on the data file, shared
// for such readers and exclusive for writers. Holders of that lock conflict only if their modes differ.

// guardOpen refuses a new handle if it would let two nodes use a database's shared memory.
func (f *fileSystem) guardOpen(ctx context.Context, h *handle) error {
	if !f.fs.SharesLocks() || !f.policy.Follows(coherence.OneNodeDatabase) {
		return nil
	}
	shared, err := f.isSharedMemory(ctx, h.name)
	h.sharedMemory.Store(shared)
	h.fallback = shared && f.refusals.take(h) && !h.Writable()
	switch {
	case err != nil || !h.Writable(): // Copies and backups may read it.
		return err
	case shared:
		err := f.openSharedMemory(ctx, h)
		if err != nil {
			f.refusals.add(h)
		}
		return err
	}
	lockFile := f.openLMDBLock(h.name)
	if lockFile == nil {
		return nil
	}
	wasMarked := lockFile.sharedMemory.Swap(true)
	if !wasMarked { // The database is new, and LMDB creates its lock file first.
		if err := f.takeSharedMemory(ctx, lockFile, node.WaitBriefly); err != nil {
			lockFile.sharedMemory.Store(false)
			return err
		}
	}
	return f.guard(ctx, h, locks.Group, true, node.WaitBriefly)
}

// isSharedMemory reports whether a name is that of a database's shared memory. Ordinary lock files
// can have the same suffixes, but they have no data file beside them.
func (f *fileSystem) isSharedMemory(ctx context.Context, name entryName) (bool, error) {
	protected := protectedBy(name.name)
	if protected == nil || name.name == lMDBLock {
		return protected != nil, nil
	}
	data, err := f.fs.Lookup(ctx, name.dir, protected[0])
	if _, refused := err.(syscall.Errno); refused {
		return false, nil
	}
	return err == nil && isRegular(data), err
}

// guard takes a lock that lasts as long as the handle.
func (f *fileSystem) guard(ctx context.Context, h *handle, kind locks.Kind, exclusive bool, wait node.Wait) error {
	l := locks.Whole(kind, h.number, exclusive)
	l.PID = fusemount.ProcessOf(h.opener)
	defer f.recordLocks(h)
	return h.Lock(ctx, l, f.holderOf(h, l), wait)
}

// openLMDBLock returns an existing writable handle of the lock file that belongs to an LMDB data file, or nil.
func (f *fileSystem) openLMDBLock(data entryName) *handle {
	writes := func(h *handle) bool { return h.Writable() }
	if h := f.inodes.handleAt(entryName{data.dir, lMDBLock}, writes); h != nil && data.name == lMDBData {
		return h
	}
	return f.inodes.handleAt(entryName{data.dir, data.name + lmdbSuffix}, writes)
}

func (f *fileSystem) openSharedMemory(ctx context.Context, h *handle) error {
	// LMDB opens the data file first only if it will not write.
	reader := f.inodes.handleAt(entryName{h.name.dir, lmdbDataOf(h.name.name)}, func(other *handle) bool {
		return other.opener == h.opener && !other.Writable()
	})
	if reader == nil {
		return f.takeSharedMemory(ctx, h, node.WaitBriefly)
	}
	if err := f.takeSharedMemory(ctx, h, node.NoWait); err != syscall.EAGAIN {
		return err
	}
	if err := f.guard(ctx, reader, locks.Group, false, node.WaitBriefly); err != nil {
		return err
	}
	if err := f.catchUp(ctx, reader); err != nil {
		return err
	}
	return syscall.EROFS
}

// takeSharedMemory reserves a shared-memory file for this node. It also brings the database's other open
// files up to date. The program may have opened them while another node still wrote them, and takes no
// further lock on them that would revalidate them.
func (f *fileSystem) takeSharedMemory(ctx context.Context, h *handle, wait node.Wait) error {
	if err := f.guard(ctx, h, locks.OneNode, true, wait); err != nil {
		return err
	}
	for _, other := range f.protected(h) {
		if err := other.Refresh(ctx); err != nil {
			return err
		}
		if err := f.catchUp(ctx, other); err != nil {
			return err
		}
	}
	return h.CatchUp(ctx)
}

// guardLocking refuses locks on shared memory that another node uses. SQLite reads the file if it
// cannot open it for writing, but not without a lock. That lock is refused even if the other node has finished
// meanwhile, because the program would be left with a connection that can never write.
func (f *fileSystem) guardLocking(ctx context.Context, h *handle) error {
	if h.fallback {
		return syscall.ENOLCK
	}
	if !h.sharedMemory.Load() || h.Holds(locks.Whole(locks.OneNode, h.number, true)) {
		return nil
	}
	err := f.takeSharedMemory(ctx, h, node.NoWait)
	if err == syscall.EAGAIN {
		return syscall.ENOLCK
	}
	return err
}

// commitProtected commits a database's files before its shared memory passes to another node.
// SQLite closes them later.
func (f *fileSystem) commitProtected(ctx context.Context, h *handle) {
	for _, other := range f.protected(h) {
		_ = other.Sync(ctx) // Its writers get the error.
	}
}

// protected returns a handle of each open file that belongs to a handle's shared memory.
func (f *fileSystem) protected(h *handle) (list []*handle) {
	for _, name := range protectedBy(h.name.name) {
		if other := f.inodes.handleAt(entryName{h.name.dir, name}, func(*handle) bool { return true }); other != nil {
			list = append(list, other)
		}
	}
	return list
}

// handleAt returns the newest handle of the named file for which matches is true, or nil.
func (c *inodes) handleAt(name entryName, matches func(*handle) bool) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byName[name]; in != nil {
		for _, h := range slices.Backward(in.handles) {
			if matches(h) {
				return h
			}
		}
	}
	return nil
}
