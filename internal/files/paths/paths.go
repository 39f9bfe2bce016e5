// Package paths finds the inodes of a node.FS by path, and checks permissions as the kernel does for a mount.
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

	"strake/internal/files/node"
)

const (
	maxLinks = 40

	read, write, search = 4, 2, 1
)

// User is whose rights apply.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// Walker does operations for one user. Its errors are those of package node.
type Walker struct {
	FS   *node.FS
	User User
}

func (u User) may(a node.Attr, want uint32) error {
	mode := a.Mode
	switch {
	case u.UID == 0:
		return nil
	case u.UID == a.UID:
		mode >>= 6
	case u.GID == a.GID || slices.Contains(u.Groups, a.GID):
		mode >>= 3
	}
	if mode&want != want {
		return syscall.EACCES
	}
	return nil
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
	stack, links := []node.Attr{root}, 0
	for parts := split(path); err == nil && len(parts) > 0; {
		p := place{dir: stack[len(stack)-1], name: parts[0]}
		if parts = parts[1:]; p.name == ".." {
			if stack = stack[:len(stack)-1]; len(stack) == 0 {
				return p, syscall.EXDEV
			}
			continue
		}
		if err = w.User.may(p.dir, search); err == nil {
			p.attr, err = w.FS.Lookup(ctx, p.dir.Inode, p.name)
		}
		switch last := len(parts) == 0; {
		case err == syscall.ENOENT && last:
			return p, nil
		case err != nil:
		case is(p.attr, syscall.S_IFLNK) && (follow || !last):
			links++
			parts, err = w.follow(ctx, p.attr, parts, links)
		case last:
			return p, nil
		case !is(p.attr, syscall.S_IFDIR):
			err = syscall.ENOTDIR
		default:
			stack = append(stack, p.attr)
		}
	}
	return place{attr: stack[len(stack)-1]}, err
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
	}
	return append(split(target), rest...), nil
}

// at runs an operation on the place of a path, and again for as long as other nodes change that meanwhile.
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
	if u := w.User.UID; p.dir.Mode&syscall.S_ISVTX != 0 && p.attr.Inode != 0 && u != 0 && u != p.dir.UID && u != p.attr.UID {
		return syscall.EPERM
	}
	return w.User.may(p.dir, write|search)
}
