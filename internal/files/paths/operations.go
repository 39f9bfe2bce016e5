package paths

import (
	"cmp"
	"context"
	"os"
	"syscall"

	"strake/internal/files/node"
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
		if err = p.exists(); err == nil && is(p.attr, syscall.S_IFDIR) {
			err = w.User.may(p.attr, read|search)
		}
		if err == nil {
			page, more, err = w.FS.ListAttributes(ctx, p.attr.Inode, after)
		}
		return err
	})
	return page, more, err
}

// Open opens a regular file with the flags of os.OpenFile, except that the caller handles O_APPEND.
func (w Walker) Open(ctx context.Context, path string, flag int, mode uint32) (h *node.Handle, err error) {
	create, exclusive := flag&os.O_CREATE != 0, flag&(os.O_CREATE|os.O_EXCL) == os.O_CREATE|os.O_EXCL
	err = w.at(ctx, path, !exclusive, func(p place) (err error) {
		switch {
		case p.attr.Inode != 0 && exclusive:
			return syscall.EEXIST
		case p.attr.Inode != 0:
			h, err = w.openExisting(ctx, p.attr, flag)
			return err
		case !create:
			return syscall.ENOENT
		}
		if err = w.mayChange(p); err == nil {
			h, err = w.FS.CreateFile(ctx, p.dir.Inode, p.name, mode, w.User.UID, w.User.GID)
		}
		if err == syscall.EEXIST {
			return syscall.ESTALE
		}
		return err
	})
	return h, err
}

func (w Walker) openExisting(ctx context.Context, a node.Attr, flag int) (h *node.Handle, err error) {
	want := map[int]uint32{os.O_RDONLY: read, os.O_WRONLY: write, os.O_RDWR: read | write}[flag&syscall.O_ACCMODE]
	if flag&os.O_TRUNC != 0 {
		want |= write
	}
	if err := w.User.may(a, want); err != nil {
		return nil, err
	}
	if flag&os.O_TRUNC != 0 {
		h, err = w.FS.OpenTruncated(ctx, a.Inode)
	} else {
		h, err = w.FS.Open(ctx, a.Inode, want&write != 0)
	}
	if err == nil && want&write != 0 && w.User.UID != 0 {
		if err = h.DropPrivileges(ctx); err != nil {
			return nil, cmp.Or(err, h.Close(ctx))
		}
	}
	return h, err
}

// Mkdir creates a directory.
func (w Walker) Mkdir(ctx context.Context, path string, mode uint32) error {
	return w.at(ctx, path, false, func(p place) (err error) {
		if p.attr.Inode != 0 {
			return syscall.EEXIST
		}
		if err = w.mayChange(p); err == nil {
			_, err = w.FS.Mkdir(ctx, p.dir.Inode, p.name, mode, w.User.UID, w.User.GID)
		}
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

// Rename moves a path, and replaces what has the new one.
func (w Walker) Rename(ctx context.Context, path, toPath string) error {
	return w.at(ctx, path, false, func(from place) error {
		to, err := w.find(ctx, toPath, false)
		if err = cmp.Or(from.exists(), err, w.mayChange(from), w.mayChange(to)); err != nil {
			return err
		}
		return w.FS.Rename(ctx, from.dir.Inode, from.name, to.dir.Inode, to.name, false)
	})
}
