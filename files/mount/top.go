package mount

import (
	"strake/files"
	"strake/files/node"
)

// top returns what is known of the mount's top directory before the first request.
func (o Options) top() node.Attr {
	if o.Top.Inode == 0 {
		return node.Attr{Inode: files.RootInode}
	}
	return o.Top
}
