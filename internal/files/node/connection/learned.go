package connection

import (
	"context"
	"time"

	"strake/internal/files"
	"strake/internal/files/dircache"
	"strake/internal/files/filespb"
	"strake/internal/files/node/attrs"
	"strake/internal/files/node/requests"
)

// This file has what the connection learns from replies, whatever their requests were for.

// Usage describes the space of a file system.
type Usage struct {
	Blocks uint64 // its size
	Used   uint64 // the blocks in files
	Names  uint64 // the number of names
	// OwnGrowth is the part of Used that the node has reported as the growth of removed files.
	OwnGrowth uint64
	HasQuotas bool
}

func usageOf(r *filespb.Reply) Usage { return Usage{r.Size, r.Used, r.Names, r.OwnGrowth, r.HasQuotas} }

// LastUsage returns the usage in the newest reply. The caller holds mu.
func (c *Conn) LastUsage() Usage { return c.usage }

// Usage returns the current usage.
func (c *Conn) Usage(ctx context.Context) (u Usage, err error) {
	_, err = c.Call(ctx, requests.GetAttr(files.RootInode), func(reply *filespb.Reply) { u = usageOf(reply) })
	return u, err
}

func (c *Conn) learnDirectories(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.directories.Learn(r, reply, began)
}

// KnownDirectory returns a directory that the node may use without a call: see package dircache.
func (c *Conn) KnownDirectory(dir files.Inode, name string) (attrs.Attr, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.directories.Find(dircache.Name{Dir: dir, Name: name}, c.cfg.RT.Now())
	if !ok {
		return attrs.Attr{}, false
	}
	return attrs.Of(a), true
}
