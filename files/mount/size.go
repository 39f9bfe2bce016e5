package mount

import (
	"context"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
)

// statWait is how long a stat waits for the kernel to learn that another node has extended the file.
const statWait = time.Second

// reportSize must be called before a reply that the kernel applies without the inode's lock, and after the
// reply's attributes have been recorded.
func (f *fileSystem) reportSize(ctx context.Context, a node.Attr) {
	c := f.inodes
	c.mu.Lock()
	in := c.held(a.Inode)
	refresh := in.cache.ReportSize(a.Size)
	if !refresh {
		c.mu.Unlock()
		return
	}
	c.revoke(in) // The refresh may have to wait for an earlier one.
	f.startRefresh(in)
	refreshed := in.refreshed
	c.mu.Unlock()
	// A write that waits for the lease can hold up the refresh, and must not hold up every stat.
	// Only an open and a lock guarantee that later seeks and reads see the new size, and both wait for the
	// refresh themselves.
	f.waits.Prefer(ctx, refreshed, statWait, RaisingSize, uint64(a.Inode))
}

// resized records the reply to SETATTR, which the kernel always applies, at a time when no write is in flight.
func (c *inodes) resized(a node.Attr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held(a.Inode).cache.Resized(a.Size)
}

// unreadable returns a byte that the kernel cannot read, or nil.
var unreadable = sync.OnceValue(func() []byte {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil
	}
	return page[:1]
})

// raiseSize makes the kernel's size at least the file's. The only means is to store the file's last
// byte in its pages (store-raises-size in package coherence). A real byte could overwrite a newer one from
// a program, so the mount passes a byte in unreadable memory: the kernel raises the size first, and then
// fails to copy the byte.
func (f *fileSystem) raiseSize(in *inode, id uint64) {
	raised := make(chan struct{})
	defer close(raised)
	size, needed := f.inodes.beginRaise(in, raised)
	if needed {
		f.kernel.Store(id, size-1, unreadable())
		f.inodes.with(in, func(c *coherence.Inode) { c.Extended(size) })
	}
}

func (c *inodes) beginRaise(in *inode, raised chan struct{}) (size uint64, needed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(in.handles) == 0 {
		return 0, false
	}
	a, _ := in.handles[0].Attr()
	if in.attr.Version > a.Version {
		a = in.attr
	}
	in.raised = raised
	return a.Size, in.cache.NeedsRaise(a.Size)
}

// awaitRaise waits for a running raiseSize, and must be called before the reply to a truncation. A raise
// that began earlier may have the old size, so it must not complete after that reply. The raise can itself
// be blocked by a write-back that the kernel holds during the truncation. The truncation then fails, and is
// recorded as a change that the kernel has not seen.
func (f *fileSystem) awaitRaise(ctx context.Context, number files.Inode) error {
	c := f.inodes
	c.mu.Lock()
	in := c.held(number)
	raised := in.raised
	c.mu.Unlock()
	if isDone(raised) || !f.policy.Follows(coherence.RaiseBeforeTruncation) {
		return nil
	}
	err := f.waits.Require(ctx, RaisingSize, uint64(number), func(ctx context.Context) error { return f.await(ctx, raised) })
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		in.cache.Changed(f.rt.Now())
		f.startRefresh(in)
	}
	return err
}
