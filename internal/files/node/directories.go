package node

import (
	"context"
	"slices"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	// directoryLease allows for a clock that is slower than the name server's.
	directoryLease = files.DirectoryLease * 9 / 10
	// directoryAge is how long a directory's times may lag behind other nodes' changes of its entries.
	directoryAge   = files.DirectoryAge
	maxDirectories = 1 << 14
)

// directories holds the directories that the node has looked up. They are valid while the replies of the name
// server keep renewing one lease. It is guarded by FS.mu.
type directories struct {
	token  uint64    // identifies the lease; 0 until there is one
	until  time.Time // when the lease ends, unless a reply renews it
	inodes map[entryName]files.Inode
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

// entryName is a name in a directory.
type entryName struct {
	dir  files.Inode
	name string
}

type cachedAttr struct {
	Attr
	at time.Time // when the request for them began
}

func (d *directories) reset() {
	d.inodes = map[entryName]files.Inode{{}: files.RootInode}
	d.attrs = map[files.Inode]cachedAttr{}
}

// find returns the attributes of a directory, if the node knows them. The zero name is the top directory's.
func (d *directories) find(name entryName, now time.Time) (Attr, bool) {
	c, ok := d.attrs[d.inodes[name]]
	mayChange := slices.ContainsFunc(d.setting, func(p pendingSet) bool { return p.inode == c.Inode })
	return c.Attr, ok && !mayChange && now.Before(d.until) && now.Sub(c.at) < directoryAge
}

// begin takes a numbered request before it is sent.
func (d *directories) begin(r *filespb.Request) {
	if set := r.GetSetAttr(); set != nil {
		d.setting = append(d.setting, pendingSet{r.Slot, files.Inode(set.Inode)})
	}
}

// settle takes the reply to a numbered request. All earlier requests of its slot have taken effect by then, or never will.
func (d *directories) settle(slot uint32, clock files.Clock) {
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
func (d *directories) renew(token uint64, began time.Time) (leased bool) {
	directoryChanged := token > d.token
	if directoryChanged || len(d.inodes) > maxDirectories {
		d.token = max(d.token, token)
		d.reset()
	}
	leased = token == d.token && token != 0
	if until := began.Add(directoryLease); leased && until.After(d.until) {
		d.until = until
	}
	return leased
}

// learn takes the reply to a request that began at a time. The node's own changes of a directory show at once.
func (d *directories) learn(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	if r.Number != 0 {
		d.settle(r.Slot, files.Clock(reply.Clock))
	}
	leased := d.renew(reply.DirectoryLease, began)
	keep := leased && files.Clock(reply.Clock) >= d.setAt && reply.Attr.GetMode()&syscall.S_IFMT == syscall.S_IFDIR
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		if keep {
			a := attrOf(reply.Attr)
			d.inodes[entryName{files.Inode(op.Lookup.Dir), string(op.Lookup.Name)}] = a.Inode
			d.attrs[a.Inode] = cachedAttr{a, began}
		}
	case *filespb.Request_GetAttr:
		if keep && op.GetAttr.Inode == files.RootInode {
			d.attrs[files.RootInode] = cachedAttr{attrOf(reply.Attr), began}
		}
	case *filespb.Request_Create:
		dir := files.Inode(op.Create.Dir)
		if c, ok := d.attrs[dir]; ok && reply.Attr != nil {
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

func (fs *FS) learnDirectories(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.directories.learn(r, reply, began)
}

func (fs *FS) knownDirectory(name entryName) (Attr, bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.directories.find(name, fs.cfg.RT.Now())
}

// Top returns the attributes of the top directory, as Lookup does for others.
func (fs *FS) Top(ctx context.Context) (Attr, error) {
	if a, ok := fs.knownDirectory(entryName{}); ok {
		return a, nil
	}
	a, _, err := fs.GetAttr(ctx, files.RootInode)
	return a, err
}
