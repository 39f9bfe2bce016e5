package mount

import (
	"strake/internal/files"
	"strake/internal/files/node"
	"strake/internal/fusemount"
)

// top returns what is known of the mount's top directory before the first request.
func (o Options) top() node.Attr {
	if o.Top.Inode == 0 {
		return node.Attr{Inode: files.RootInode}
	}
	return o.Top
}

// CommandOptions are the mount options that only the strake command can set.
type CommandOptions struct {
	// Connection, if not nil, lets other processes take the mount over.
	Connection *fusemount.Connection
	// Subdir, if not empty, is the path of the directory to mount.
	Subdir string
}
