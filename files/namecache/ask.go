package namecache

import (
	"math/bits"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

const (
	// entriesPerCall is about how many entries of a listing cost as much as one call.
	entriesPerCall = 64
	// demandWindow is the window over which the calls for one directory are counted.
	demandWindow = time.Second
)

// demand counts the lookups in a directory that have needed a call.
type demand struct {
	calls uint32
	since time.Time
}

// Begin returns the description of the cache that a request must carry. A numbered request, which is a
// change that must take effect only once, must already have its slot.
func (c *Cache) Begin(r *filespb.Request, now time.Time) *filespb.NameCache {
	c.Trim(now)
	out := c.Dropped()
	switch {
	case r.Number != 0:
		out.Guarded = c.guard(r)
	case c.answer(r, now) != nil: // The call only renews the lease.
	case r.GetList() != nil:
		if c.isWorthLeasing(r.GetList(), now) {
			out.Entries = files.PageEntries
		}
	case r.GetLookup() != nil:
		out.Entries = c.entriesWorthFetching(files.Inode(r.GetLookup().Dir), now)
	}
	return out
}

// isWorthLeasing reports whether a page is one of a directory's first, or a program is looking the directory's names up.
func (c *Cache) isWorthLeasing(r *filespb.List, now time.Time) bool {
	dir := files.Inode(r.Dir)
	l := c.listings[dir]
	continues := l.pageOf(string(r.After)) != nil && len(l.pages) < eagerPages
	return len(r.After) == 0 || continues || c.scans[dir].isActive(now)
}

// entriesWorthFetching counts a call for a name in a directory, and returns the size of the largest listing
// that is worth fetching.
func (c *Cache) entriesWorthFetching(dir files.Inode, now time.Time) uint32 {
	// Lookups never fill the cache, because lookups in random order would then keep replacing listings that
	// they use only once.
	if c.size > maxSize*3/4 || len(c.listings) > maxListings*3/4 {
		return 0
	}
	if first := c.listings[dir].pageAfter(""); first != nil && (!first.final || now.Sub(first.at) < demandWindow) {
		return 0
	}
	if c.demand == nil { // The cache has no lease term yet (see term).
		return entriesPerCall
	}
	d, known := c.demand[dir]
	if !known {
		c.size++
	}
	if now.Sub(d.since) >= demandWindow {
		d = demand{since: now}
	}
	d.calls++
	c.demand[dir] = d
	// Each request for a listing makes the name server count the directory's entries, so the node asks
	// again only when its number of calls has doubled.
	if bits.OnesCount32(d.calls) != 1 || d.calls > files.PageEntries/entriesPerCall {
		return 0
	}
	return d.calls * entriesPerCall
}
