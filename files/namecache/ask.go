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
		list := r.GetList()
		if len(list.After) == 0 || c.listings[files.Inode(list.Dir)].continuesAfter(list.After) {
			out.Entries = files.PageEntries
		}
	case r.GetLookup() != nil:
		out.Entries = c.entriesWorthFetching(files.Inode(r.GetLookup().Dir), now)
	}
	return out
}

// entriesWorthFetching counts a call for a name in a directory, and returns the size of the largest listing
// that is worth fetching.
func (c *Cache) entriesWorthFetching(dir files.Inode, now time.Time) uint32 {
	// Lookups never fill the cache, because lookups in random order would then keep replacing listings that
	// they use only once.
	if c.size > maxSize*3/4 || len(c.listings) > maxListings*3/4 {
		return 0
	}
	if l := c.listings[dir]; l != nil && (!l.complete || now.Sub(l.at) < demandWindow) {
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
