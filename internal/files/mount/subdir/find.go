package subdir

import (
	"context"
	"syscall"

	"strake/internal/files/node"
	"strake/internal/files/paths"
	"strake/internal/fusemount"
)

// topKey is where the ledger has the attributes of a subdirectory, as of its mounting.
const topKey = "top"

// Find returns the attributes of the directory to mount. c may be nil.
//
// Only the mount's first process resolves the path. The kernel holds on to what that has found, so
// later processes must serve the same inode, whatever has the path by then.
func Find(ctx context.Context, w paths.Walker, path string, c *fusemount.Connection) (top node.Attr, err error) {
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
