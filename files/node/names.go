package node

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/connection"
	"strake/proto/filespb"
)

// Lookup returns the inode of a name.
func (fs *FS) Lookup(ctx context.Context, dir files.Inode, name string) (attr Attr, err error) {
	r := &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: uint64(dir), Name: []byte(name)}}}
	_, err = fs.conn.CallUntilComplete(ctx, r, func(reply *filespb.Reply) {
		attr = fs.open.Current(reply.Attr)
		attr.Target = string(reply.Target)
		fs.open.Remember(attr, reply)
	})
	return attr, err
}

// Readlink returns the target of a symbolic link.
func (fs *FS) Readlink(ctx context.Context, inode files.Inode) (string, error) {
	reply, err := fs.conn.Call(ctx, connection.GetAttrRequest(inode), nil)
	if err == nil && reply.Attr.Mode&syscall.S_IFMT != syscall.S_IFLNK {
		err = syscall.EINVAL
	}
	return string(reply.GetTarget()), err
}

// Entry is a name with its attributes.
type Entry struct {
	Name string
	Attr
}

// List returns a page of a directory's entries after a name, in order. The first page begins with "..". That entry has only
// an inode number and a kind, and so do the others unless attributes is set.
func (fs *FS) List(ctx context.Context, dir files.Inode, after string, attributes bool) (page []Entry, more bool, err error) {
	reply, err := fs.conn.Call(ctx, connection.ListRequest(dir, after, attributes), func(reply *filespb.Reply) {
		page = make([]Entry, len(reply.Entries))
		for i, e := range reply.Entries {
			page[i] = Entry{string(e.Name), Attr{Inode: files.Inode(e.Inode), Mode: e.Mode}}
			if e.Attr != nil && attributes {
				page[i].Attr = fs.open.Current(e.Attr)
			}
		}
	})
	return page, reply.GetMore(), err
}

// Mkdir creates a directory.
func (fs *FS) Mkdir(ctx context.Context, dir files.Inode, name string, mode uint32, by Creator) (Attr, error) {
	return fs.create(ctx, connection.CreateRequest(dir, name, syscall.S_IFDIR, mode, by))
}

// Symlink creates a symbolic link, to which no umask applies.
func (fs *FS) Symlink(ctx context.Context, dir files.Inode, name, target string, by Creator) (Attr, error) {
	r := connection.CreateRequest(dir, name, syscall.S_IFLNK, 0o777, Creator{UID: by.UID, GID: by.GID})
	r.GetCreate().Target = []byte(target)
	return fs.create(ctx, r)
}

// Mknod creates a pipe or a socket, as the kind in mode says. It fails with EPERM if the file system's
// format does not support them.
func (fs *FS) Mknod(ctx context.Context, dir files.Inode, name string, mode uint32, by Creator) (Attr, error) {
	a, err := fs.create(ctx, connection.CreateRequest(dir, name, mode&syscall.S_IFMT, mode, by))
	return a, fs.explainFormat(err, syscall.EPERM)
}

// Link gives an inode another name, or fails with EPERM if the file system has no hard links. Like Rename, it first commits the file.
func (fs *FS) Link(ctx context.Context, inode, dir files.Inode, name string) (attr Attr, err error) {
	if fs.cache {
		return Attr{}, syscall.EPERM
	}
	if err := fs.open.PublishFile(ctx, inode); err != nil {
		return Attr{}, err
	}
	r := &filespb.Link{Inode: uint64(inode), Dir: uint64(dir), Name: []byte(name)}
	_, err = fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_Link{Link: r}}, func(reply *filespb.Reply) {
		attr = fs.open.Current(reply.Attr)
		attr.Target = string(reply.Target)
	})
	return attr, fs.explainFormat(err, syscall.EPERM)
}

func (fs *FS) create(ctx context.Context, r *filespb.Request) (Attr, error) {
	reply, err := fs.conn.Call(ctx, r, nil)
	if err == syscall.EBUSY { // A cache has a hidden file of that name.
		return Attr{}, syscall.EEXIST
	}
	if err != nil {
		return Attr{}, err
	}
	return attrs.Of(reply.Attr), nil
}

// Remove removes an empty directory if directory is set, and otherwise a name of any other kind.
func (fs *FS) Remove(ctx context.Context, dir files.Inode, name string, directory bool) error {
	r := &filespb.Remove{Dir: uint64(dir), Name: []byte(name), Directory: directory}
	return fs.unlink(ctx, &filespb.Request{Op: &filespb.Request_Remove{Remove: r}})
}

// unlink makes a request that may take a file's last name. If the node has that file open, its blocks go on counting.
func (fs *FS) unlink(ctx context.Context, r *filespb.Request) error {
	reply, err := fs.conn.Call(ctx, r, nil)
	fs.mu.Lock()
	isOpen := fs.open.NoteNameless(reply.GetNameless())
	fs.mu.Unlock()
	if isOpen {
		_ = fs.open.ReportGrowth(ctx) // It is repeated after the next heartbeat.
	}
	return err
}

// publish commits what the node has written to the named file, which is about to be renamed.
// Programs write a temporary file and rename it so that readers never see a part of it, and many close it only
// afterwards. A cache treats the file as closed, so that the rename makes it visible.
func (fs *FS) publish(ctx context.Context, dir files.Inode, name string) error {
	if !fs.open.HasUnpublished() {
		return nil
	}
	a, err := fs.Lookup(ctx, dir, name) // the node does not know the names of its open files
	if err != nil {
		return err
	}
	if a.Mode&syscall.S_IFMT == syscall.S_IFDIR {
		return fs.open.PublishAll(ctx)
	}
	return fs.open.PublishFile(ctx, a.Inode)
}

// Rename moves a name, atomically. With noReplace it fails with EEXIST instead of replacing another.
// It first commits what the node has written to the file, and fails if those writes are lost.
func (fs *FS) Rename(ctx context.Context, dir files.Inode, name string, toDir files.Inode, toName string, noReplace bool) error {
	if err := fs.publish(ctx, dir, name); err != nil {
		return err
	}
	r := &filespb.Rename{Dir: uint64(dir), Name: []byte(name), ToDir: uint64(toDir), ToName: []byte(toName), NoReplace: noReplace}
	return fs.unlink(ctx, &filespb.Request{Op: &filespb.Request_Rename{Rename: r}})
}

// Top returns the attributes of the top directory, as Lookup does for others.
func (fs *FS) Top(ctx context.Context) (Attr, error) {
	a, _, err := fs.GetAttr(ctx, files.RootInode)
	return a, err
}
