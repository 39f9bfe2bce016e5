package namecache

import (
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// Learn updates the cache from the reply to a request. began is when the call started.
func (c *Cache) Learn(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	clock := files.Clock(reply.Clock)
	if r.Number != 0 {
		c.settle(r.Slot, clock)
	}
	lease := leaseIn(r, reply)
	if lease == nil || !c.renew(lease, began) || clock < c.settledAt {
		return
	}
	lookup := r.GetLookup()
	for _, a := range lease.Directories {
		c.addInode(inode{Entry: &filespb.Entry{Attr: a}, clock: clock, at: began})
		if lookup != nil && a.Inode == reply.Attr.GetInode() {
			c.addDirectory(name{files.Inode(lookup.Dir), string(lookup.Name)}, files.Inode(a.Inode))
		}
	}
	switch {
	case lease.Listing && lookup != nil:
		c.addPage(files.Inode(lookup.Dir), nil, reply, began)
	case lease.Listing:
		c.addPage(files.Inode(r.GetList().GetDir()), r.GetList().GetAfter(), reply, began)
	}
}

func (c *Cache) addDirectory(n name, number files.Inode) {
	if _, known := c.directories[n]; !known {
		c.size++
	}
	c.directories[n] = number
}

// leaseIn returns the lease of a reply, or nil. A name server before release 0.6.0 sends only a token,
// which leaseIn converts to a lease (see term in cache.go).
func leaseIn(r *filespb.Request, reply *filespb.Reply) *filespb.NameLease {
	if reply.DirectoryLease == 0 {
		return reply.Lease
	}
	lease := &filespb.NameLease{Term: &filespb.Term{Number: reply.DirectoryLease}, Nanoseconds: int64(files.DirectoryLease)}
	if isDirectory(reply.Attr) && (r.GetLookup() != nil || r.GetGetAttr().GetInode() == files.RootInode) {
		lease.Directories = []*filespb.Attr{reply.Attr}
	}
	return lease
}

// renew applies a lease, and reports true, if it belongs to the cache's term or begins a newer one. The
// name server may have granted the lease at any time since the call began.
func (c *Cache) renew(lease *filespb.NameLease, began time.Time) bool {
	t := termOf(lease.Term)
	isDropped := t.epoch != 0 && !c.dropped.before(t)
	isOvertaken := t.before(c.term) && (t.epoch != 0 || c.term.epoch == 0) // A name server can be rolled back to tokens.
	if isDropped || isOvertaken {
		return false
	}
	if t != c.term {
		c.begin(t, began)
	}
	length := time.Duration(lease.Nanoseconds) * 9 / 10 // The node's clock may be slower than the name server's.
	if until := began.Add(length); until.After(c.until) {
		c.until = until
	}
	return true
}
