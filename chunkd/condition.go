package chunkd

import (
	"path/filepath"
	"sync/atomic"

	"strake/chunkd/store"
	"strake/internal/vfs"
	"strake/proto/pb"
)

// condition is what heartbeats report about a device's directory besides its usage.
// Its methods call the disk and may block; its fields can be read at any time.
type condition struct {
	fileSystem atomic.Pointer[pb.FileSystem] // nil means unknown
	refusal    atomic.Pointer[string]        // why creating a shard file fails; nil if it succeeds
}

// measure refreshes the description of the file system. It keeps the previous one if
// the directory cannot be examined.
func (c *condition) measure(dir string) {
	if m, err := vfs.MountOf(dir); err == nil {
		c.fileSystem.Store(&pb.FileSystem{Id: m.ID, Type: m.Type, TotalBytes: m.Total, FreeBytes: m.Free})
	}
}

// tryCreate checks that a shard file could be created, so that a device which
// would refuse shards is reported before a writer runs into it.
func (c *condition) tryCreate(dir string) {
	err := vfs.TryCreate(filepath.Join(dir, store.ShardDir))
	if err == nil {
		c.refusal.Store(nil)
		return
	}
	why := err.Error()
	c.refusal.Store(&why)
}

// fault says why the device is down or refuses shards; it is empty if neither is the case.
func (d *device) fault(state string) string {
	if err := d.store.Err(); err != nil {
		return err.Error()
	}
	if state == "down" {
		return "its disk has not responded for " + hungAfter.String()
	}
	if why := d.condition.refusal.Load(); why != nil {
		return *why
	}
	return ""
}
