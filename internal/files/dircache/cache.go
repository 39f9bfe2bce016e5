package dircache

import (
	"slices"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	// Lease allows for a clock that is slower than the name server's.
	Lease = files.DirectoryLease * 9 / 10
	// Age is how long a directory's times may lag behind other nodes' changes of its entries.
	Age            = files.DirectoryAge
	maxDirectories = 1 << 14
)

// Cache holds the directories that the node has looked up. They are valid while the replies of the name
// server keep renewing one lease. The zero value is empty.
type Cache struct {
	token  uint64    // identifies the lease; 0 until there is one
	until  time.Time // when the lease ends, unless a reply renews it
	inodes map[Name]files.Inode
	attrs  map[files.Inode]cachedAttr

	// When the node itself sets a directory's attributes, the name server does not wait for the node's lease.
	// setting lists those requests while they may still take effect, and the node ignores the cached attributes
	// of their directories. setAt is the clock in the last reply to one. Older replies are not cached.
	setting []pendingSet
	setAt   files.Clock
}

// pendingSet is a request that sets attributes. Even if the node gives up on it, it can take effect until its slot has had a reply.
type pendingSet struct {
	slot  uint32
	inode files.Inode
}

// Name is a name in a directory.
type Name struct {
	Dir  files.Inode
	Name string
}

type cachedAttr struct {
	*filespb.Attr           // never changed
	at            time.Time // when the request for them began
}

func (d *Cache) reset() {
	d.inodes = map[Name]files.Inode{{}: files.RootInode}
	d.attrs = map[files.Inode]cachedAttr{}
}

// Find returns the attributes of a directory, if the node knows them. The zero name is the top directory's.
func (d *Cache) Find(name Name, now time.Time) (*filespb.Attr, bool) {
	c, ok := d.attrs[d.inodes[name]]
	mayChange := slices.ContainsFunc(d.setting, func(p pendingSet) bool { return p.inode == files.Inode(c.GetInode()) })
	return c.Attr, ok && !mayChange && now.Before(d.until) && now.Sub(c.at) < Age
}

// Begin takes a numbered request before it is sent.
func (d *Cache) Begin(r *filespb.Request) {
	if set := r.GetSetAttr(); set != nil {
		d.setting = append(d.setting, pendingSet{r.Slot, files.Inode(set.Inode)})
	}
}

// settle takes the reply to a numbered request. All earlier requests of its slot have taken effect by then, or never will.
func (d *Cache) settle(slot uint32, clock files.Clock) {
	inSlot := func(p pendingSet) bool { return p.slot == slot }
	for _, p := range d.setting {
		if inSlot(p) {
			delete(d.attrs, p.inode)
			d.setAt = max(d.setAt, clock)
		}
	}
	d.setting = slices.DeleteFunc(d.setting, inSlot)
}

// renew takes what a reply says about the lease, and reports whether the reply is covered by it. The lease counts from the
// start of the request, because the name server may have granted it at any time since.
func (d *Cache) renew(token uint64, began time.Time) (leased bool) {
	directoryChanged := token > d.token
	if directoryChanged || len(d.inodes) > maxDirectories {
		d.token = max(d.token, token)
		d.reset()
	}
	leased = token == d.token && token != 0
	if until := began.Add(Lease); leased && until.After(d.until) {
		d.until = until
	}
	return leased
}

// Learn takes the reply to a request that began at a time. The node's own changes of a directory show at once.
func (d *Cache) Learn(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	if r.Number != 0 {
		d.settle(r.Slot, files.Clock(reply.Clock))
	}
	leased := d.renew(reply.DirectoryLease, began)
	keep := leased && files.Clock(reply.Clock) >= d.setAt && reply.Attr.GetMode()&syscall.S_IFMT == syscall.S_IFDIR
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		if keep {
			inode := files.Inode(reply.Attr.Inode)
			d.inodes[Name{files.Inode(op.Lookup.Dir), string(op.Lookup.Name)}] = inode
			d.attrs[inode] = cachedAttr{reply.Attr, began}
		}
	case *filespb.Request_GetAttr:
		if keep && op.GetAttr.Inode == files.RootInode {
			d.attrs[files.RootInode] = cachedAttr{reply.Attr, began}
		}
	case *filespb.Request_Create:
		dir := files.Inode(op.Create.Dir)
		if c, ok := d.attrs[dir]; ok && reply.Attr != nil {
			c.Attr = proto.CloneOf(c.Attr)
			c.Mtime, c.Ctime = reply.Attr.Ctime, reply.Attr.Ctime
			d.attrs[dir] = c
		}
	case *filespb.Request_Link:
		delete(d.attrs, files.Inode(op.Link.Dir))
	case *filespb.Request_Remove:
		delete(d.attrs, files.Inode(op.Remove.Dir))
	case *filespb.Request_Rename:
		delete(d.attrs, files.Inode(op.Rename.Dir))
		delete(d.attrs, files.Inode(op.Rename.ToDir))
	}
}
