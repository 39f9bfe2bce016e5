package connection

import (
	"context"
	"math"

	"strake/files"
	"strake/proto/filespb"
)

// Usage describes the space of a file system.
type Usage struct {
	Blocks uint64 // its size
	Used   uint64 // the blocks in files
	Names  uint64 // the number of names
	// OwnGrowth is the part of Used that the node has reported as the growth of its open files.
	OwnGrowth uint64
	HasQuotas bool
	// Room and Exhausted are as in filespb.Space. Room has no limit if the servers do not report it.
	Room      uint64
	Exhausted bool
	IndexFull bool // the index takes no further extents
}

func usageOf(r *filespb.Reply) Usage {
	u := Usage{Blocks: r.Size, Used: r.Used, Names: r.Names, OwnGrowth: r.OwnGrowth, HasQuotas: r.HasQuotas, Room: math.MaxUint64, IndexFull: r.IndexFull}
	if r.Space != nil {
		u.Room, u.Exhausted = r.Space.Room, r.Space.Exhausted
	}
	return u
}

// LastUsage returns the usage in the newest reply. The caller holds mu.
func (c *Conn) LastUsage() Usage { return c.usage }

// Usage returns the current usage.
func (c *Conn) Usage(ctx context.Context) (u Usage, err error) {
	_, err = c.callServer(ctx, GetAttrRequest(files.RootInode), func(reply *filespb.Reply) { u = usageOf(reply) })
	return u, err
}

// DirectoryBalance renews the usage. It returns the balance of the quota that counts an inode or what is below it, or nil
// if there is none.
func (c *Conn) DirectoryBalance(ctx context.Context, inode files.Inode) (balance *filespb.Balance, err error) {
	_, err = c.callServer(ctx, GetAttrRequest(inode), func(reply *filespb.Reply) {
		id := files.Project(reply.Attr.Project)
		delete(c.balances, id)
		if len(reply.Balances) > 0 {
			balance = reply.Balances[0]
			c.balances[id] = balance
		}
	})
	return balance, err
}

// LastDirectoryBalance returns what DirectoryBalance has last returned for a project.
func (c *Conn) LastDirectoryBalance(id files.Project) *filespb.Balance {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.balances[id]
}
