package mount

import (
	"context"
	"slices"

	"strake/internal/files/node"
)

// A reply that changes a file's size can turn a write of another thread into zeros (K12). So while a descriptor can write through
// the pages, the mount tells the kernel of other nodes' growth by a refresh, which zeroes nothing. The refresh makes the kernel
// discard the reply. A stat still returns the attributes in it.

// reportSize must precede a reply that the kernel applies without the inode's lock, and follow the recording of its attributes.
func (f *fileSystem) reportSize(ctx context.Context, a node.Attr) {
	c := f.inodes
	c.mu.Lock()
	in := c.held(a.Inode)
	endangersWrite := f.fs.UsesLeases() && a.Size > in.kernelSize && in.writesThroughPages()
	if !endangersWrite {
		in.kernelSize = a.Size
		c.mu.Unlock()
		return
	}
	c.revoke(in) // The refresh may have to wait for an earlier one.
	f.startRefresh(in)
	refreshed := in.refreshed
	c.mu.Unlock()
	// A seek or a read needs the new size. But a write that waits for the write lease can hold up the refresh, and must not hold up every stat.
	f.waits.await(ctx, refreshed, unlockedWait, staleSize, uint64(a.Inode))
}

// writesThroughPages reports whether a descriptor can put bytes into the file's pages. The caller holds mu.
func (in *inode) writesThroughPages() bool {
	return slices.ContainsFunc(in.writers, func(h *handle) bool { return !h.direct })
}

// extended records that the kernel makes a file at least so long by itself. It returns the size that was recorded before.
func (c *inodes) extended(in *inode, size uint64) (former uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	former = in.kernelSize
	in.kernelSize = max(former, size)
	return former
}

// extendedOnlyTo takes back what extended has recorded beyond size, after a write that failed or was short.
// A size that is too small only costs a refresh, but one that is too large would skip a refresh that is needed.
func (c *inodes) extendedOnlyTo(in *inode, size uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in.kernelSize = min(in.kernelSize, size)
}

// resized records the reply to SETATTR, which the kernel always applies, and while no write is in flight.
func (c *inodes) resized(a node.Attr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held(a.Inode).kernelSize = a.Size
}
