package mount

import (
	"context"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/node"
	"strake/internal/files/paths"
	"strake/internal/fusemount"
)

// topKey is where the ledger has the attributes of a subdirectory, as of its mounting.
const topKey = "top"

// FindTop returns Options.Top for the mount of a subdirectory. c may be nil.
//
// Only the mount's first process resolves the path. The kernel holds on to what that has found, so
// later processes must serve the same inode, whatever has the path by then.
func FindTop(ctx context.Context, w paths.Walker, path string, c *fusemount.Connection) (top node.Attr, err error) {
	if c.Takeovers() > 0 {
		_, err = c.Ledger.GetJSON(topKey, &top)
		return top, err
	}
	top, err = w.Stat(ctx, path, true)
	if err == nil && top.Mode&syscall.S_IFMT != syscall.S_IFDIR {
		err = syscall.ENOTDIR
	}
	if err != nil || c == nil {
		return top, paths.Explain(err, path)
	}
	return top, c.Ledger.PutJSON(topKey, top)
}

// top returns what is known of the mount's top directory before the first request.
func (o Options) top() node.Attr {
	if o.Top.Inode == 0 {
		return node.Attr{Inode: files.RootInode}
	}
	return o.Top
}

// CommandOptions is what only strake's own command can ask of a mount.
type CommandOptions struct {
	// Connection, if not nil, lets other processes take the mount over.
	Connection *fusemount.Connection
	// Subdir, if not empty, is the path of the directory to mount.
	Subdir string
}
