package node

import (
	"context"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	// directoryLease allows for a clock that is slower than the name server's.
	directoryLease = files.DirectoryLease * 9 / 10
	// directoryAge is how long a directory's times may lag behind other nodes' changes of its entries.
	directoryAge   = 500 * time.Millisecond
	maxDirectories = 1 << 14
)

// directories holds the directories that the node has looked up. They are valid while the replies of the name
// server keep renewing one lease. It is guarded by FS.mu.
type directories struct {
	token  uint64
	until  time.Time
	inodes map[entryName]uint64
	attrs  map[uint64]cachedAttr
}

type entryName struct {
	dir  uint64
	name string
}

type cachedAttr struct {
	Attr
	at time.Time
}

func (d *directories) reset() {
	d.inodes, d.attrs = map[entryName]uint64{{}: files.RootInode}, map[uint64]cachedAttr{}
}

// find returns the attributes of a directory, if the node knows them. The zero name is the top directory's.
func (d *directories) find(name entryName, now time.Time) (Attr, bool) {
	c, ok := d.attrs[d.inodes[name]]
	return c.Attr, ok && now.Before(d.until) && now.Sub(c.at) < directoryAge
}

// learn takes the reply to a request that began at a time.
func (d *directories) learn(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	if reply.DirectoryLease > d.token || len(d.inodes) > maxDirectories {
		d.token = max(d.token, reply.DirectoryLease)
		d.reset()
	}
	leased := reply.DirectoryLease == d.token && d.token != 0
	if until := began.Add(directoryLease); leased && until.After(d.until) {
		d.until = until
	}
	keep := leased && reply.Attr.GetMode()&syscall.S_IFMT == syscall.S_IFDIR
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		if keep {
			d.inodes[entryName{op.Lookup.Dir, string(op.Lookup.Name)}] = reply.Attr.Inode
			d.attrs[reply.Attr.Inode] = cachedAttr{attrOf(reply.Attr), began}
		}
	case *filespb.Request_GetAttr:
		if keep && op.GetAttr.Inode == files.RootInode {
			d.attrs[files.RootInode] = cachedAttr{attrOf(reply.Attr), began}
		}
	case *filespb.Request_Create: // the node's own changes show at once
		if c, ok := d.attrs[op.Create.Dir]; ok && reply.Attr != nil {
			c.Mtime, c.Ctime = reply.Attr.Ctime, reply.Attr.Ctime
			d.attrs[op.Create.Dir] = c
		}
	case *filespb.Request_Remove:
		delete(d.attrs, op.Remove.Dir)
	case *filespb.Request_Rename:
		delete(d.attrs, op.Rename.Dir)
		delete(d.attrs, op.Rename.ToDir)
	case *filespb.Request_SetAttr:
		delete(d.attrs, op.SetAttr.Inode)
	}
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
