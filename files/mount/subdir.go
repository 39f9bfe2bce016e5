package mount

import (
	"context"
	"fmt"
	"os/user"
	"strconv"
	"syscall"

	"strake/files/fusemount"
	"strake/files/node"
	"strake/files/paths"
)

// This file finds the directory that the mount of a subdirectory shows, and keeps it the same
// for all of the mount's processes.

// topKey is where the ledger has the attributes of a subdirectory, as of its mounting.
const topKey = "top"

// FindSubdirectory returns the attributes of the directory to mount. c may be nil.
//
// Only the mount's first process resolves the path. The kernel keeps using the inode that was found then,
// so later processes must serve the same inode, even if the path leads elsewhere by now.
func FindSubdirectory(ctx context.Context, w paths.Walker, path string, c *fusemount.Connection) (top node.Attr, err error) {
	if c.Takeovers() > 0 {
		_, err = c.Ledger.GetJSON(topKey, &top)
		return top, err
	}
	w.LinkOwner = ownerOf // The modes of the directories above the top do not apply to the mount's programs.
	top, err = w.Stat(ctx, path, true)
	if err == nil && top.Mode&syscall.S_IFMT != syscall.S_IFDIR {
		err = syscall.ENOTDIR
	}
	if err != nil || c == nil {
		return top, paths.Explain(err, path)
	}
	return top, c.Ledger.PutJSON(topKey, top)
}

// ownerOf returns the owner of a link, with the link's group and the groups that this machine lists for
// that user.
func ownerOf(link node.Attr) paths.User {
	owner := paths.User{UID: link.UID, GID: link.GID}
	account, err := user.LookupId(fmt.Sprint(link.UID))
	if err != nil {
		return owner
	}
	groups, _ := account.GroupIds() // Without them, the owner has fewer rights.
	for _, text := range groups {
		if group, err := strconv.ParseUint(text, 10, 32); err == nil {
			owner.Groups = append(owner.Groups, uint32(group))
		}
	}
	return owner
}
