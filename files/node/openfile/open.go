package openfile

import (
	"cmp"
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/connection"
	"strake/files/node/leasetime"
	"strake/proto/filespb"
)

// opening describes an open of a file that exists.
type opening struct {
	inode files.Inode
	// least is the oldest version that the caller may get. 0 stands for the newest version known to the node.
	least           files.Clock
	write, truncate bool
	// reopen accepts a file that has been removed, if the node has it open.
	reopen bool
}

// Open opens a regular file. For writing, a node that uses no write leases takes the file's write lock, or fails with EBUSY.
// In a cache, that gives a complete file a new inode, which Handle.Attr shows.
//
// If another node has just removed the file, Open fails with ESTALE. Unless it takes the lock, it still succeeds if this node
// has the extents of the newest version known to it, as if the open had come just before the removal.
func (t *Table) Open(ctx context.Context, inode files.Inode, write bool) (*Handle, error) {
	return t.open(ctx, opening{inode: inode, write: write})
}

// OpenFound is Open for attributes that the caller has seen. The handle never has an older version than
// those attributes.
func (t *Table) OpenFound(ctx context.Context, found attrs.Attr, write bool) (*Handle, error) {
	return t.open(ctx, opening{inode: found.Inode, least: found.Version, write: write})
}

// Reopen is Open for a file that was reached without a lookup. It can also write a removed file, if the
// node still has it open.
func (t *Table) Reopen(ctx context.Context, inode files.Inode, write bool) (*Handle, error) {
	return t.open(ctx, opening{inode: inode, write: write, reopen: true})
}

// OpenTruncated opens a file for writing, and empties it.
func (t *Table) OpenTruncated(ctx context.Context, inode files.Inode) (*Handle, error) {
	h, err := t.open(ctx, opening{inode: inode, write: true, truncate: true})
	if err != nil {
		return nil, err
	}
	if err := h.Truncate(ctx, 0); err != nil {
		return nil, cmp.Or(err, h.Close(ctx))
	}
	return h, nil
}

func (t *Table) open(ctx context.Context, o opening) (h *Handle, err error) {
	if err := t.checkOpenFiles(); err != nil {
		return nil, err
	}
	locks := o.write && !t.UsesLeases()
	t.mu.Lock()
	f := t.hold(o.inode)
	f.noteVersion(o.least)
	least := cmp.Or(o.least, f.newest)
	lookup, recent := t.recent[o.inode]
	recent = recent && !locks && t.RT.Now().Sub(lookup.at) <= recentAge
	if recent {
		f.load(lookup.reply)
	}
	lookedUp := recent && !f.stale && !o.reopen
	// The holder of the lock has the newest version. But a cache lets no reader open a file that is being written.
	hasNewest := f.exclusive() && !t.IsCache
	cannotChange := t.Conn.ReadOnly() && f.loaded()
	current := lookedUp || hasNewest || cannotChange
	t.mu.Unlock()
	defer f.unhold() // a handle has a reference of its own

	if f.needsDecision() {
		if err := f.decide(ctx); err != nil {
			return nil, err
		}
		current = false
	}
	if o.write {
		if err := f.settleForOpen(ctx); err != nil {
			return nil, err
		}
	}
	if locks {
		return f.openLocked(ctx, o)
	}
	gone := false
	if !current {
		gone, err = f.fetchOrKeep(ctx)
		if err != nil {
			return nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case f.attr.Version < least && !f.locked() && !o.reopen: // it was removed before the node could fetch that version
		return nil, syscall.ESTALE
	case gone && !o.reopen && f.isIncomplete():
		return nil, syscall.ESTALE
	case o.write:
		return t.hold(f.inode).addWriter(), nil
	}
	return &Handle{f: t.hold(f.inode)}, nil
}

// isIncomplete reports whether the node has begun to write a file of a cache, and has not published it. The caller holds mu.
func (f *file) isIncomplete() bool {
	return f.table.IsCache && f.owned != 0 && f.stage == filespb.Commit_WRITING
}

// settleForOpen settles a loss, so that a new handle does not count as having been open during that loss.
func (f *file) settleForOpen(ctx context.Context) error {
	if f.currentState() != failed {
		return nil
	}
	if err := f.busy.Acquire(ctx); err != nil {
		return err
	}
	defer f.busy.Release()
	return f.settle(ctx)
}

func (t *Table) checkOpenFiles() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.files) >= t.maxOpen() {
		return syscall.ENFILE
	}
	return nil
}

// openLocked opens the file for writing on a node that uses no write leases.
func (f *file) openLocked(ctx context.Context, o opening) (h *Handle, err error) {
	t := f.table
	if err := f.busy.Acquire(ctx); err != nil {
		return nil, err
	}
	defer f.busy.Release()
	var renumbered *filespb.Reply
	t.countCreation(1)
	err = f.lock(ctx, o.truncate, func(reply *filespb.Reply) { renumbered, h = reply, t.adopt(reply) })
	t.countCreation(-1)
	if renumbered != nil {
		return t.orReopen(ctx, h, renumbered)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == syscall.ESTALE && o.reopen && f.loaded() && !t.IsCache { // The readers of a cache keep their version.
		f.keepRemoved()
		err = nil
	}
	if err != nil {
		return nil, err
	}
	return t.hold(f.inode).addWriter(), nil
}

// addWriter returns a handle that takes over one reference. The caller holds mu.
func (f *file) addWriter() *Handle {
	f.writers++
	return &Handle{f: f, write: true, losses: f.losses}
}

// adopt opens the new inode in a reply, whose lock the name server has given to the node. It returns nil if
// another program has locked the file first, because the reply may then be outdated. The caller holds mu.
func (t *Table) adopt(reply *filespb.Reply) *Handle {
	if _, overtaken := t.lockedAt[files.Inode(reply.Attr.Inode)]; overtaken {
		return nil
	}
	f := t.hold(files.Inode(reply.Attr.Inode))
	f.load(reply)
	f.gainLock()
	f.owned = files.Clock(reply.Attr.Version)
	h := f.addWriter()
	h.keep(leasetime.Save)
	return h
}

// orReopen returns what adopt has made of a reply, or else opens the file like one that exists.
func (t *Table) orReopen(ctx context.Context, adopted *Handle, reply *filespb.Reply) (*Handle, error) {
	if adopted != nil {
		return adopted, nil
	}
	return t.Reopen(ctx, files.Inode(reply.Attr.Inode), true)
}

// CreateFile creates a regular file and opens it for writing. In a cache it fails with EBUSY if the name belongs
// to a file that is hidden because another node is writing it.
func (t *Table) CreateFile(ctx context.Context, dir files.Inode, name string, mode uint32, by attrs.Creator) (*Handle, error) {
	h, _, err := t.createFile(ctx, dir, name, mode, by)
	return h, err
}

// CreateFileWhenFree is like CreateFile, but waits for the writer of a hidden file, as long as Open would.
func (t *Table) CreateFileWhenFree(ctx context.Context, dir files.Inode, name string, mode uint32, by attrs.Creator) (*Handle, error) {
	wait := t.Conn.LockWaiter()
	for {
		h, holder, err := t.createFile(ctx, dir, name, mode, by)
		if err != syscall.EBUSY {
			return h, err
		}
		if err := wait.Pause(ctx, holder, "name", name); err != nil {
			return nil, err
		}
	}
}

func (t *Table) createFile(ctx context.Context, dir files.Inode, name string, mode uint32, by attrs.Creator) (h *Handle, holder *filespb.LockHolder, err error) {
	if err := t.checkOpenFiles(); err != nil {
		return nil, nil, err
	}
	r := connection.CreateRequest(dir, name, syscall.S_IFREG, mode, by)
	t.countCreation(1)
	defer t.countCreation(-1)
	reply, err := t.Conn.Call(ctx, r, func(reply *filespb.Reply) {
		h = t.adopt(reply)
		if h != nil {
			h.f.isNew = t.UsesLeases() // Deferred attributes need a write lease.
		}
	})
	if err == nil {
		h, err = t.orReopen(ctx, h, reply)
	}
	return h, reply.GetHolder(), err
}

func (t *Table) countCreation(change int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.creating += change
}
