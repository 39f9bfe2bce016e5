package mount

import (
	"context"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/node"
)

// This file has what changes if the kernel may cache names (M15).

// lateReply is more than the time that a thread takes to apply a reply, from which the kernel counts a lifetime.
const lateReply = 10 * time.Second

// lifetimes say for how long the kernel may use the name and the attributes in a reply.
type lifetimes struct{ name, attributes time.Duration }

// nameLifetime returns the lifetime of a name that was looked up. An open of a cached file needs a call of its own, so
// a file is cached only from its second lookup on. The caller holds mu, and has not yet reported the attributes.
func (c *inodes) nameLifetime(in *inode, a node.Attr) time.Duration {
	if isLink(a) || isRegular(a) && time.Since(in.describedAt) >= c.cacheNames {
		return 0
	}
	in.namedUntil = time.Now().Add(c.cacheNames)
	return c.cacheNames
}

// isLink reports whether an inode is a symbolic link. The name of one is never cached: programs publish a new version by
// replacing a link, and an open cannot tell which links its path has followed.
func isLink(a node.Attr) bool { return a.Mode&syscall.S_IFMT == syscall.S_IFLNK }

// listed records an entry of a listing, as the method found does for a lookup. left is how much longer the kernel may cache it.
// It reports false, and records nothing, if the kernel may know more than the listing: a write through this mount changes
// the size without a call.
func (c *inodes) listed(name entryName, a node.Attr, left time.Duration) (_ lifetimes, ok bool) {
	if isLink(a) {
		return lifetimes{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byNumber[a.Inode]; in != nil && (len(in.writers) > 0 || a.Version < in.attr.Version) {
		return lifetimes{}, false
	}
	in := c.give(name, a)
	in.namedUntil = time.Now().Add(c.cacheNames)
	in.kernelSize = a.Size
	return lifetimes{name: left, attributes: min(left, c.reportFound(in, a))}, true
}

// cachedState reports whether the kernel may reach an inode without a lookup, and whether that inode has stopped changing.
func (c *inodes) cachedState(number files.Inode) (cached, settled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(number)
	return c.cacheNames > 0 && time.Since(in.namedUntil) < lateReply, !in.staleLease && time.Since(in.changedAt) >= settleTime
}

// verifyCached makes the lookup that the kernel may have left out before an open. It reports whether the name still leads to
// the file, with the attributes that the kernel has seen.
func (f *fileSystem) verifyCached(ctx context.Context, name entryName, seen node.Attr) (current bool, err error) {
	cached, settled := f.inodes.cachedState(seen.Inode)
	if !cached || !settled {
		return !cached, nil
	}
	a, err := f.fs.Lookup(ctx, name.dir, name.name)
	if _, refused := err.(syscall.Errno); refused {
		return false, nil
	}
	return a.Inode == seen.Inode && !differ(seen, a) && a.HasXattrs == seen.HasXattrs, err
}
