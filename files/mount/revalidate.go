package mount

import (
	"context"
	"syscall"
	"time"

	"strake/files/coherence"
	"strake/files/node"
)

// After a lock is granted, the program must see the current state of the whole file (the rule
// refresh-on-lock in package coherence, which also defines the other names in parentheses). The grant
// itself does not say whether the file has changed: the node may make it without a call, and other nodes
// can change the file without taking a lock.

// status is everything that stat reports about a file.
type status struct {
	node.Attr
	linked bool
}

// revalidate brings the kernel's view of an open file up to date.
func (f *fileSystem) revalidate(ctx context.Context, h *handle) error {
	if !f.policy.Follows(coherence.RefreshOnLock) {
		return nil
	}
	if h.sharedMemory.Load() { // No other node uses it (one-node-database).
		return f.catchUp(ctx, h)
	}
	ended := f.inodes.endLeaseIfOwn(h)
	if !ended {
		known, _ := h.Attr()
		a, linked, err := f.fs.GetAttr(ctx, known.Inode)
		if err != nil && err != syscall.ESTALE {
			return err
		}
		f.inodes.endLeaseIfChanged(h, status{a, linked})
	}
	return f.catchUp(ctx, h)
}

// endLeaseIfOwn expires the kernel's cached attributes without calling the name server, if the node is the
// file's exclusive writer and its content has only ever changed through this kernel. The next stat, if any,
// makes that call instead. It reports false for any other file.
func (c *inodes) endLeaseIfOwn(h *handle) (ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := h.inode
	exclusive := in.exclusiveWriter() != nil
	c.noteHiddenChanges(in)
	if !exclusive || in.cache.EverChanged() {
		return false
	}
	c.endLease(in)
	return true
}

// endLeaseIfChanged invalidates the attributes once for each change. Doing that for each lock could
// discard every reply that tells the kernel of a truncation (discarded-replies).
func (c *inodes) endLeaseIfChanged(h *handle, now status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := h.inode
	if in.atLastLock == nil || *in.atLastLock != now {
		in.atLastLock = &now
		c.endLease(in)
	}
}

// endLease makes the next use of a file's attributes, or of its extended attributes, fetch them again. The
// caller holds mu.
func (c *inodes) endLease(in *inode) {
	in.describedAt = time.Time{}
	invalidate := in.cache.EndLease()
	if invalidate {
		c.revoke(in)
	}
}
