package namecache

import (
	"maps"
	"slices"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// Recall drops the term or the objects that the reply to a Watch asks for. The next call of Dropped confirms that.
func (c *Cache) Recall(reply *filespb.Reply, now time.Time) {
	if reply.Recalled != nil {
		c.drop(termOf(reply.Recalled))
	}
	if reply.Lease == nil {
		return
	}
	// The Watch may have overtaken the term's first lease. That must then find the revocations applied.
	if t := termOf(reply.Lease.Term); c.enter(t, now) {
		c.apply(reply.Lease.Revocations)
	} else {
		c.drop(t)
	}
}

// apply applies revocations of the cache's term, which may be nil. They include all that the cache has not
// confirmed, so none is skipped. Applying one a second time only costs a call.
func (c *Cache) apply(r *filespb.Revocations) {
	if r.GetCount() <= c.applied {
		return
	}
	c.applied = r.Count
	for _, dir := range r.Listings {
		c.dropListing(files.Inode(dir))
	}
	for _, number := range r.Inodes {
		c.dropInode(files.Inode(number))
		delete(c.listings, files.Inode(number)) // A directory may get another parent, or be removed.
	}
	if len(r.Inodes) > 0 {
		revoked := slices.Sorted(slices.Values(r.Inodes))
		maps.DeleteFunc(c.directories, func(_ name, number files.Inode) bool {
			_, found := slices.BinarySearch(revoked, uint64(number))
			return found
		})
	}
}

// dropListing drops a directory's names and times, and the inodes that were leased with them.
func (c *Cache) dropListing(dir files.Inode) {
	for _, number := range c.listed[dir] {
		c.dropInode(number)
	}
	delete(c.listed, dir)
	delete(c.listings, dir)
	delete(c.timesSince, dir)
	c.reclaim(dir)
}

func (c *Cache) dropInode(number files.Inode) {
	delete(c.inodes, number)
	c.reclaim(number)
}

// reclaim ends the loan of a directory's attributes, if there is one.
func (c *Cache) reclaim(dir files.Inode) {
	if _, lent := c.lent[dir]; lent {
		delete(c.lent, dir)
		c.Revoke(dir)
	}
}
