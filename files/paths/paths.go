// Package paths finds the inodes of a node.FS by path, and checks permissions as the kernel does for a mount.
// A [PrefetchReader] reads ahead in a file.
//
// Paths begin at the top of the file system, with or without a slash. A symbolic link is followed if its
// target is relative and stays in the file system. Any other fails with EXDEV, because its meaning depends on
// where a node has mounted the file system.
package paths

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"strake/files/node"
	"strake/internal/errs"
)

// maxLinks bounds the symbolic links in one path, as in Linux.
const maxLinks = 40

// The rights that a mode gives to each kind of user.
const (
	read   = 4
	write  = 2
	search = 1
)

// User is the identity whose permissions apply.
type User struct {
	UID, GID uint32
	Groups   []uint32
	// Umask applies to the inodes that the user creates.
	Umask uint32
}

// Creator returns the user as the creator of an inode.
func (u User) Creator() node.Creator { return node.Creator{UID: u.UID, GID: u.GID, Umask: u.Umask} }

// Walker does operations for one user. Its errors are those of package node.
type Walker struct {
	FS   *node.FS
	User User
	// StrictLinks makes a link whose target ends with a slash lead only to a directory, as in Linux.
	// For compatibility, the calls of earlier releases ignore that slash.
	StrictLinks bool
	// LinkOwner, if not nil, returns the rights of a link's owner. The rest of a path after another
	// user's link then also requires that owner's rights.
	LinkOwner func(link node.Attr) User
}

// may checks that the user has some rights to an inode.
func (u User) may(a node.Attr, want uint32) error {
	if u.UID == 0 || a.Protection().Allows(u.UID, append([]uint32{u.GID}, u.Groups...), want) {
		return nil
	}
	return syscall.EACCES
}

// place is where a path leads. The inode of attr is 0 if the name does not exist, and name is empty for a
// path that names no entry, such as the top.
type place struct {
	dir, attr node.Attr
	name      string
}

func is(a node.Attr, kind uint32) bool { return a.Mode&syscall.S_IFMT == kind }

// find resolves a path. With follow, it also follows a link at its end.
func (w Walker) find(ctx context.Context, path string, follow bool) (place, error) {
	root, err := w.FS.Top(ctx)
	if err != nil {
		return place{}, err
	}
	dirs := []node.Attr{root} // from the top down to where the walk is
	parts := split(path)      // what is left of the path
	links := 0
	var linkOwners []User // the other users whose links the walk has followed
	for len(parts) > 0 {
		p := place{dir: dirs[len(dirs)-1], name: parts[0]}
		parts = parts[1:]
		last := len(parts) == 0
		if p.name == "." {
			continue
		}
		if err := mayAllSearch(linkOwners, p.dir); err != nil {
			return place{}, err
		}
		if p.name == ".." {
			if len(dirs) == 1 {
				return place{}, syscall.EXDEV
			}
			dirs = dirs[:len(dirs)-1]
			continue
		}
		p.attr, err = w.lookup(ctx, p.dir, p.name)
		switch {
		case err == syscall.ENOENT && last:
			return p, nil
		case err != nil:
			return place{}, err
		case is(p.attr, syscall.S_IFLNK) && (follow || !last):
			links++
			if w.LinkOwner != nil && p.attr.UID != w.User.UID {
				linkOwners = append(linkOwners, w.LinkOwner(p.attr))
			}
			parts, err = w.follow(ctx, p.attr, parts, links)
			if err != nil {
				return place{}, err
			}
		case last && is(p.attr, syscall.S_IFDIR):
			return p, mayAllSearch(linkOwners, p.attr)
		case last:
			return p, nil
		case !is(p.attr, syscall.S_IFDIR):
			return place{}, syscall.ENOTDIR
		default:
			dirs = append(dirs, p.attr)
		}
	}
	return place{attr: dirs[len(dirs)-1]}, mayAllSearch(linkOwners, dirs[len(dirs)-1])
}

func mayAllSearch(linkOwners []User, dir node.Attr) error {
	for _, owner := range linkOwners {
		if owner.may(dir, search) != nil {
			return errs.New(errs.PermissionDenied, "", "a symbolic link of user %d leads into a directory which that user may not enter, with the groups that this machine lists", owner.UID).
				WithHint("if that is intended, give the path without the link")
		}
	}
	return nil
}

func (w Walker) lookup(ctx context.Context, dir node.Attr, name string) (node.Attr, error) {
	if err := w.User.may(dir, search); err != nil {
		return node.Attr{}, err
	}
	return w.FS.Lookup(ctx, dir.Inode, name)
}

func split(path string) []string {
	return slices.DeleteFunc(strings.Split(path, "/"), func(part string) bool { return part == "" || part == "." })
}

// follow puts a link's target before the rest of a path.
func (w Walker) follow(ctx context.Context, link node.Attr, rest []string, links int) ([]string, error) {
	var err error
	target := link.Target
	if target == "" {
		target, err = w.FS.Readlink(ctx, link.Inode)
	}
	switch {
	case err != nil:
		return nil, err
	case links > maxLinks:
		return nil, syscall.ELOOP
	case strings.HasPrefix(target, "/"):
		return nil, syscall.EXDEV
	case w.StrictLinks && (strings.HasSuffix(target, "/") || strings.HasSuffix(target, "/.")):
		return slices.Concat(split(target), []string{"."}, rest), nil
	}
	return append(split(target), rest...), nil
}

// at runs an operation on the place of a path, and retries it for as long as other nodes change the path
// meanwhile.
func (w Walker) at(ctx context.Context, path string, follow bool, do func(place) error) error {
	for {
		p, err := w.find(ctx, path, follow)
		if err == nil {
			err = do(p)
		}
		if err != syscall.ESTALE {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

func (p place) exists() error {
	if p.attr.Inode == 0 {
		return syscall.ENOENT
	}
	return nil
}

// mayChange checks that the user may add, replace or remove the name of a place.
func (w Walker) mayChange(p place) error {
	if p.name == "" {
		return syscall.EBUSY
	}
	uid := w.User.UID
	protected := p.dir.Mode&syscall.S_ISVTX != 0 && p.attr.Inode != 0 // Only owners remove names from a sticky directory.
	if protected && uid != 0 && uid != p.dir.UID && uid != p.attr.UID {
		return syscall.EPERM
	}
	return w.User.may(p.dir, write|search)
}
