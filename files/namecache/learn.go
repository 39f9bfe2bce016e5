package namecache

import (
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/proto/filespb"
)

// Learn updates the cache from the reply to a request. began is when the call started.
func (c *Cache) Learn(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	clock := files.Clock(reply.Clock)
	if r.Number != 0 {
		c.settle(r.Slot, clock)
	}
	lease := reply.Lease
	if lease == nil || !c.renew(lease, began) || clock < c.settledAt {
		return
	}
	// A revocation that has overtaken the reply may be about what the reply grants.
	if lease.Revocations.GetCount() < c.applied && c.Without != coherence.OvertakenGrant {
		return
	}
	lookup := r.GetLookup()
	for _, a := range lease.Directories {
		c.addInode(inode{Entry: &filespb.Entry{Attr: a}, clock: clock, at: began})
		if lookup != nil && a.Inode == reply.Attr.GetInode() {
			c.addDirectory(name{files.Inode(lookup.Dir), string(lookup.Name)}, files.Inode(a.Inode))
		}
	}
	for _, dir := range lease.ExactTimes {
		c.addTimes(files.Inode(dir), clock)
	}
	switch {
	case lease.Listing && lookup != nil:
		c.addPage(files.Inode(lookup.Dir), nil, reply, began)
	case lease.Listing:
		c.addPage(files.Inode(r.GetList().GetDir()), r.GetList().GetAfter(), reply, began)
	}
}

// addTimes records that a directory's times are leased from a clock on.
func (c *Cache) addTimes(dir files.Inode, clock files.Clock) {
	if since, known := c.timesSince[dir]; !known || clock < since {
		c.timesSince[dir] = clock
	}
}

func (c *Cache) addDirectory(n name, number files.Inode) {
	if _, known := c.directories[n]; !known {
		c.size++
	}
	c.directories[n] = number
}

// renew applies a lease, and reports true, if it belongs to the cache's term or begins a newer one. The
// name server may have granted the lease at any time since the call began.
func (c *Cache) renew(lease *filespb.NameLease, began time.Time) bool {
	if !c.enter(termOf(lease.Term), began) {
		return false
	}
	if c.Without != coherence.RevokedFirst {
		c.apply(lease.Revocations)
	}
	length := time.Duration(lease.Nanoseconds) * 9 / 10 // The node's clock may be slower than the name server's.
	if until := began.Add(length); until.After(c.until) {
		c.until = until
	}
	return true
}
