package mount

import (
	"context"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
)

// This file has the extra logic for mounts whose kernel may cache names (the rule verified-path in package
// coherence). A lifetime is how long a reply lets the kernel cache a name or attributes.
//
// The request for an open has only the inode, so the mount cannot tell by which path the kernel has reached
// the inode. It therefore remembers every name that the kernel may have cached, and an open checks all the
// names that lead to the file. No timeout can tell when the kernel has stopped using a name: a thread can stall
// before it applies a reply, or between resolving a path and opening the file. So a name is treated as
// cached until the kernel forgets its inode.

// maxCachedNames bounds the names of one inode that the kernel may cache, and thereby the number of name
// server calls that an open makes.
const maxCachedNames = 4

// maxDirectoryLifetime bounds the lifetime of a directory's name. A stale name misdirects every call on a
// path below it, and only an open that reaches the mount corrects it. Renewing the name takes one lookup.
const maxDirectoryLifetime = time.Second

// lifetimes say how long the kernel may use the name and the attributes in a reply.
type lifetimes struct{ name, attributes time.Duration }

// nameLifetime returns the lifetime of a name that was looked up. Opening a file through a cached name
// costs an extra call to the name server. So a file's name is cached only if the file is in repeated use:
// the mount must already have received its attributes within the duration cacheNames. The caller holds mu,
// and has not yet called report for this lookup.
func (c *inodes) nameLifetime(in *inode, a node.Attr) time.Duration {
	if isLink(a) || isRegular(a) && c.rt.Now().Sub(in.describedAt) >= c.cacheNames {
		return 0
	}
	return c.cacheName(in, a)
}

// cacheName records that the kernel may cache the name that an inode has just been given, and
// returns for how long. The caller holds mu.
func (c *inodes) cacheName(in *inode, a node.Attr) time.Duration {
	if !slices.Contains(in.cached, in.name) {
		if c.cacheNames == 0 || len(in.cached) >= maxCachedNames {
			return 0
		}
		in.cached = append(in.cached, in.name)
		if !isDirectory(a) {
			c.recordNames(a.Inode)
		}
	}
	if isDirectory(a) {
		return min(c.cacheNames, maxDirectoryLifetime)
	}
	if c.isNoticed(a.Inode) {
		return 0
	}
	return c.cacheNames
}

func isDirectory(a node.Attr) bool { return a.Mode&syscall.S_IFMT == syscall.S_IFDIR }

// isLink reports whether an inode is a symbolic link. A link's name is never cached: programs
// publish a new version by replacing a link, and the mount learns that an open went through a link only if
// the kernel looks the link up.
func isLink(a node.Attr) bool { return a.Mode&syscall.S_IFMT == syscall.S_IFLNK }

// listed records an entry of a listing, as the method found does for a lookup. left is how much
// longer the kernel may cache it. It reports false, and records nothing, for a symbolic link, or if the
// kernel may have newer attributes than the listing, as after a write through this mount.
func (c *inodes) listed(name entryName, a node.Attr, left time.Duration) (_ lifetimes, ok bool) {
	if isLink(a) {
		return lifetimes{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byNumber[a.Inode]; in != nil && (len(in.writers) > 0 || a.Version < in.attr.Version) {
		return lifetimes{}, false
	}
	in := c.addLookup(name, a)
	in.cache.Resized(a.Size)
	age := c.cacheNames - left
	return lifetimes{name: max(0, c.cacheName(in, a)-age), attributes: min(left, c.reportFound(in, a))}, true
}

// inheritUnknownNames records that an earlier process has let the kernel cache names which this one
// does not know. It runs before the first request.
func (c *inodes) inheritUnknownNames() { c.unknownNames = true }

// lookup is a name and the inode that it led to.
type lookup struct {
	name  entryName
	inode files.Inode
}

// skippedLookups returns the lookups that the kernel may have skipped when it resolved a path to an inode,
// beginning with the lookups of the inode's own names. dirs are the directories in which the thread has
// last found the inode or a symbolic link, and may include 0.
func (c *inodes) skippedLookups(number files.Inode, dirs ...files.Inode) (skipped []lookup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	visited := map[files.Inode]bool{}
	for next := append([]files.Inode{number}, dirs...); len(next) > 0; next = next[1:] {
		in := c.byNumber[next[0]]
		if in == nil || visited[next[0]] {
			continue
		}
		visited[next[0]] = true
		next = append(next, in.name.dir)
		for _, n := range in.cached {
			skipped = append(skipped, lookup{n, next[0]})
			next = append(next, n.dir)
		}
	}
	return skipped
}

// settled reports whether an inode has had no recent change that is unknown to the kernel.
func (c *inodes) settled(number files.Inode) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held(number).cache.Settled(c.rt.Now())
}

// verifyCached makes the lookups that the kernel may have skipped before a thread's open. It
// reports whether every cached path to an inode still leads there, through directories with the rights and to a file with the
// attributes that the kernel has seen. dirs are as for skippedLookups.
//
// The kernel retries an open only once after ESTALE, and the mount recognizes the retry by its thread ID.
// Threads whose IDs are hidden all appear as 0, so their retries can be confused. For them, only the file's
// own names are checked, and not those of its ancestors.
func (f *fileSystem) verifyCached(ctx context.Context, thread uint32, seen node.Attr, dirs ...files.Inode) (current bool, err error) {
	if f.inodes.cacheNames == 0 || !f.policy.Follows(coherence.VerifiedPath) {
		return true, nil
	}
	if thread != 0 && f.inodes.unknownNames {
		return false, nil
	}
	for _, skipped := range f.inodes.skippedLookups(seen.Inode, dirs...) {
		ofFile := skipped.inode == seen.Inode && isRegular(seen)
		if !ofFile && thread == 0 {
			break
		}
		if ofFile && !f.inodes.settled(seen.Inode) {
			return false, nil
		}
		a, err := f.fs.Lookup(ctx, skipped.name.dir, skipped.name.name)
		if _, refused := err.(syscall.Errno); refused {
			return false, nil
		}
		changed := ofFile && (coherenceAttrs(seen).Differ(coherenceAttrs(a)) || a.HasXattrs != seen.HasXattrs)
		if _, last := f.inodes.last(skipped.inode); isDirectory(last) { // The kernel has checked the caller's rights by these.
			changed = a.Protection() != last.Protection()
		}
		if err != nil || a.Inode != skipped.inode || changed {
			return false, err
		}
	}
	return true, nil
}
