package node

import (
	"context"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	// recentAge is how long the reply to a lookup serves an open. A path is looked up just before it is opened, and the
	// open must succeed even if the file is replaced in between.
	recentAge = 250 * time.Millisecond
	// completeTries is how often a node asks for a file of a cache that was closed, and is about to be released.
	completeTries = 6
)

// lookedUp is the reply to a lookup, with the file's extents.
type lookedUp struct {
	reply *filespb.Reply
	at    time.Time
}

// callUntilComplete is call for a request that may find a file of a cache between its close and its release.
func (fs *FS) callUntilComplete(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	for try := 1; ; try++ {
		reply, err := fs.call(ctx, r, install)
		if err != syscall.EAGAIN {
			return reply, err
		}
		if try == completeTries {
			return nil, syscall.ENOENT
		}
		if err := fs.cfg.RT.Sleep(ctx, retryDelay.Delay(try)); err != nil {
			return nil, err
		}
	}
}

// Lookup returns the inode of a name.
func (fs *FS) Lookup(ctx context.Context, dir files.Inode, name string) (attr Attr, err error) {
	if a, ok := fs.knownDirectory(dir, name); ok {
		return a, nil
	}
	r := &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: uint64(dir), Name: []byte(name)}}}
	_, err = fs.callUntilComplete(ctx, r, func(reply *filespb.Reply) {
		attr = fs.current(reply.Attr)
		attr.Target = string(reply.Target)
		fs.remember(attr, reply)
	})
	return attr, err
}

// remember keeps the reply to a lookup for an open that may follow. The caller holds mu.
func (fs *FS) remember(current Attr, reply *filespb.Reply) {
	earlier, ok := fs.recent[current.Inode]
	overtaken := ok && earlier.reply.Clock > reply.Clock
	predatesOwnCommit := current.Version > files.Clock(reply.Attr.Version)
	if overtaken || predatesOwnCommit {
		return
	}
	delete(fs.recent, current.Inode)
	if reply.HasExtents && fs.snapshot == nil {
		fs.recent[current.Inode] = lookedUp{reply, fs.cfg.RT.Now()}
	}
}

// Readlink returns the target of a symbolic link.
func (fs *FS) Readlink(ctx context.Context, inode files.Inode) (string, error) {
	reply, err := fs.call(ctx, getAttrRequest(inode), nil)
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
	reply, err := fs.call(ctx, listRequest(dir, after, attributes), func(reply *filespb.Reply) {
		page = make([]Entry, len(reply.Entries))
		for i, e := range reply.Entries {
			page[i] = Entry{string(e.Name), Attr{Inode: files.Inode(e.Inode), Mode: e.Mode}}
			if e.Attr != nil {
				page[i].Attr = fs.current(e.Attr)
			}
		}
	})
	return page, reply.GetMore(), err
}

// Mkdir creates a directory.
func (fs *FS) Mkdir(ctx context.Context, dir files.Inode, name string, mode, uid, gid uint32) (Attr, error) {
	return fs.create(ctx, createRequest(dir, name, syscall.S_IFDIR, mode, uid, gid))
}

// Symlink creates a symbolic link.
func (fs *FS) Symlink(ctx context.Context, dir files.Inode, name, target string, uid, gid uint32) (Attr, error) {
	r := createRequest(dir, name, syscall.S_IFLNK, 0o777, uid, gid)
	r.GetCreate().Target = []byte(target)
	return fs.create(ctx, r)
}

// Mknod creates a pipe or a socket, as the kind in mode says. It fails with EPERM if the file system's format has none.
func (fs *FS) Mknod(ctx context.Context, dir files.Inode, name string, mode, uid, gid uint32) (Attr, error) {
	a, err := fs.create(ctx, createRequest(dir, name, mode&syscall.S_IFMT, mode, uid, gid))
	return a, fs.explainFormat(err, syscall.EPERM)
}

// Link gives an inode another name, or fails with EPERM if the file system has no hard links. Like Rename, it first commits the file.
func (fs *FS) Link(ctx context.Context, inode, dir files.Inode, name string) (attr Attr, err error) {
	if fs.cache {
		return Attr{}, syscall.EPERM
	}
	if err := fs.publishFile(ctx, inode); err != nil {
		return Attr{}, err
	}
	r := &filespb.Link{Inode: uint64(inode), Dir: uint64(dir), Name: []byte(name)}
	_, err = fs.call(ctx, &filespb.Request{Op: &filespb.Request_Link{Link: r}}, func(reply *filespb.Reply) {
		attr = fs.current(reply.Attr)
		attr.Target = string(reply.Target)
	})
	return attr, fs.explainFormat(err, syscall.EPERM)
}

func (fs *FS) create(ctx context.Context, r *filespb.Request) (Attr, error) {
	reply, err := fs.call(ctx, r, nil)
	if err == syscall.EBUSY { // A cache has a hidden file of that name.
		return Attr{}, syscall.EEXIST
	}
	if err != nil {
		return Attr{}, err
	}
	return attrOf(reply.Attr), nil
}

// Remove removes an empty directory, or anything else.
func (fs *FS) Remove(ctx context.Context, dir files.Inode, name string, directory bool) error {
	r := &filespb.Remove{Dir: uint64(dir), Name: []byte(name), Directory: directory}
	_, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Remove{Remove: r}}, nil)
	return err
}

// Rename moves a name, atomically. With noReplace it fails with EEXIST instead of replacing another.
// It first commits what the node has written to the file, and fails if that is lost.
func (fs *FS) Rename(ctx context.Context, dir files.Inode, name string, toDir files.Inode, toName string, noReplace bool) error {
	if err := fs.publish(ctx, dir, name); err != nil {
		return err
	}
	r := &filespb.Rename{Dir: uint64(dir), Name: []byte(name), ToDir: uint64(toDir), ToName: []byte(toName), NoReplace: noReplace}
	_, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Rename{Rename: r}}, nil)
	return err
}
