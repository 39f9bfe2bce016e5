package connection

import (
	"context"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/node/requests"
)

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
	_, err = c.callServer(ctx, requests.GetAttr(files.RootInode), func(reply *filespb.Reply) { u = usageOf(reply) })
	return u, err
}
