package paths

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/node"
)

// Stat returns the attributes of a path. With follow, they are those of a link's target.
func (w Walker) Stat(ctx context.Context, path string, follow bool) (attr node.Attr, err error) {
	err = w.at(ctx, path, follow, func(p place) error {
		attr = p.attr
		return p.exists()
	})
	return attr, err
}

// List returns a page of a directory's entries after a name, without "." and "..".
func (w Walker) List(ctx context.Context, path, after string) (page []node.Entry, more bool, err error) {
	err = w.at(ctx, path, true, func(p place) (err error) {
		if err := p.exists(); err != nil {
			return err
		}
		if is(p.attr, syscall.S_IFDIR) { // The name server refuses anything else.
			if err := w.User.may(p.attr, read|search); err != nil {
				return err
			}
		}
		page, more, err = w.FS.List(ctx, p.attr.Inode, after, true)
		page = slices.DeleteFunc(page, func(e node.Entry) bool { return e.Name == ".." })
		return err
	})
	return page, more, err
}

// Open opens a regular file with the flags of os.OpenFile, except that the caller handles O_APPEND.
func (w Walker) Open(ctx context.Context, path string, flag int, mode uint32) (h *node.Handle, err error) {
	create := flag&os.O_CREATE != 0
	exclusive := create && flag&os.O_EXCL != 0
	err = w.at(ctx, path, !exclusive, func(p place) (err error) {
		switch {
		case p.attr.Inode != 0 && exclusive:
			return syscall.EEXIST
		case p.attr.Inode != 0:
			h, err = w.OpenExisting(ctx, p.attr, flag)
			return err
		case !create:
			return syscall.ENOENT
		}
		if err := w.mayChange(p); err != nil {
			return err
		}
		h, err = w.Create(ctx, p.dir.Inode, p.name, flag, mode)
		if err == syscall.EEXIST && !exclusive { // Another node was faster, so the path is looked up again.
			return syscall.ESTALE
		}
		return err
	})
	return h, err
}

// Create creates a regular file and opens it for writing, or fails with EEXIST. It checks no permissions.
// In a cache, a name may belong to a hidden file that another node is writing. Without O_EXCL, Create waits for that.
func (w Walker) Create(ctx context.Context, dir files.Inode, name string, flag int, mode uint32) (*node.Handle, error) {
	if flag&os.O_EXCL == 0 {
		return w.FS.CreateFileWhenFree(ctx, dir, name, mode, w.User.Creator())
	}
	h, err := w.FS.CreateFile(ctx, dir, name, mode, w.User.Creator())
	if err == syscall.EBUSY {
		return nil, syscall.EEXIST
	}
	return h, err
}

// Writes reports whether an open with these flags may change the file.
func Writes(flag int) bool { return flag&(syscall.O_ACCMODE|os.O_TRUNC) != os.O_RDONLY }

// MayOpen checks that the user may open an inode with the given flags.
func (u User) MayOpen(a node.Attr, flag int) error {
	var want uint32
	if flag&syscall.O_ACCMODE != os.O_WRONLY {
		want |= read
	}
	if Writes(flag) {
		want |= write
	}
	return u.may(a, want)
}

// OpenExisting opens the file that a lookup has found.
func (w Walker) OpenExisting(ctx context.Context, a node.Attr, flag int) (h *node.Handle, err error) {
	if err := w.User.MayOpen(a, flag); err != nil {
		return nil, err
	}
	if flag&os.O_TRUNC != 0 {
		h, err = w.FS.OpenTruncated(ctx, a.Inode)
	} else {
		h, err = w.FS.OpenFound(ctx, a, Writes(flag))
	}
	if err == nil && Writes(flag) && w.User.UID != 0 {
		if err = h.DropPrivileges(ctx); err != nil {
			return nil, cmp.Or(err, h.Close(ctx))
		}
	}
	return h, err
}

// Mkdir creates a directory.
func (w Walker) Mkdir(ctx context.Context, path string, mode uint32) error {
	return w.at(ctx, path, false, func(p place) error {
		if p.attr.Inode != 0 {
			return syscall.EEXIST
		}
		if err := w.mayChange(p); err != nil {
			return err
		}
		_, err := w.FS.Mkdir(ctx, p.dir.Inode, p.name, mode, w.User.Creator())
		return err
	})
}

// Remove removes a file, a link or an empty directory.
func (w Walker) Remove(ctx context.Context, path string) error {
	return w.at(ctx, path, false, func(p place) error {
		if err := cmp.Or(p.exists(), w.mayChange(p)); err != nil {
			return err
		}
		return w.FS.Remove(ctx, p.dir.Inode, p.name, is(p.attr, syscall.S_IFDIR))
	})
}

// ErrCrossesQuota is the error of a rename into or out of a directory with a quota. It matches EXDEV.
var ErrCrossesQuota = fmt.Errorf("a name cannot move into or out of a directory that has a quota: %w", syscall.EXDEV)

// Rename moves a path, and replaces whatever is at the new path.
func (w Walker) Rename(ctx context.Context, path, toPath string) error {
	return w.at(ctx, path, false, func(from place) error {
		to, err := w.find(ctx, toPath, false)
		if err = cmp.Or(from.exists(), err, w.mayChange(from), w.mayChange(to)); err != nil {
			return err
		}
		if is(from.attr, syscall.S_IFDIR) && from.dir.Inode != to.dir.Inode { // Its entry ".." changes.
			if err := w.User.may(from.attr, write); err != nil {
				return err
			}
		}
		if err = w.FS.Rename(ctx, from.dir.Inode, from.name, to.dir.Inode, to.name, false); err == syscall.EXDEV {
			return ErrCrossesQuota
		}
		return err
	})
}
