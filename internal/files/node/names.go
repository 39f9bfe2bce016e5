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

// Attr holds the attributes of an inode. Times are in Unix nanoseconds.
type Attr struct {
	Inode               uint64
	Mode, UID, GID      uint32
	Size, Blocks        uint64
	Atime, Mtime, Ctime int64
	Version             uint64 // changes with each commit
	// Target is that of a symbolic link. Only Lookup sets it, and only if the name server is newer than release 0.3.0.
	Target string
}

func attrOf(a *filespb.Attr) Attr {
	return Attr{a.Inode, a.Mode, a.Uid, a.Gid, a.Size, a.Blocks, a.Atime, a.Mtime, a.Ctime, a.Version, ""}
}

type lookedUp struct {
	reply *filespb.Reply
	at    time.Time
}

// current returns attributes with the node's own changes. The caller holds mu.
func (fs *FS) current(reported *filespb.Attr) Attr {
	a, f := attrOf(reported), fs.files[reported.Inode]
	if own, ok := fs.committed[a.Inode]; ok && own.Version > a.Version {
		a = own
	}
	if f == nil {
		return a
	}
	switch {
	case f.changed || a.Version < f.attr.Version:
		if a.Size, a.Blocks = f.attr.Size, f.attr.Blocks; f.touched || a.Version < f.attr.Version {
			a.Mtime, a.Ctime = f.attr.Mtime, max(a.Ctime, f.attr.Ctime)
		}
	case a.Version > f.attr.Version:
		f.heardOf(a.Version)
		return a
	}
	f.attr.Mode, f.attr.UID, f.attr.GID, f.attr.Atime, f.attr.Mtime, f.attr.Ctime = a.Mode, a.UID, a.GID, a.Atime, a.Mtime, a.Ctime
	return a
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
func (fs *FS) Lookup(ctx context.Context, dir uint64, name string) (attr Attr, err error) {
	if a, ok := fs.knownDirectory(entryName{dir, name}); ok {
		return a, nil
	}
	r := &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: dir, Name: []byte(name)}}}
	_, err = fs.callUntilComplete(ctx, r, func(reply *filespb.Reply) {
		attr = fs.current(reply.Attr)
		attr.Target = string(reply.Target)
		if old, ok := fs.recent[attr.Inode]; ok && old.reply.Clock > reply.Clock || attr.Version > reply.Attr.Version {
			return
		}
		if delete(fs.recent, attr.Inode); reply.HasExtents && fs.snapshot == nil {
			fs.recent[attr.Inode] = lookedUp{reply, fs.cfg.RT.Now()}
		}
	})
	return attr, err
}

// GetAttr returns the attributes of an inode. It also knows one that was removed while the node has it open.
func (fs *FS) GetAttr(ctx context.Context, inode uint64) (attr Attr, linked bool, err error) {
	_, err = fs.call(ctx, getAttr(inode), func(reply *filespb.Reply) { attr = fs.current(reply.Attr) })
	if err != syscall.ESTALE {
		return attr, true, err
	}
	fs.locked(func() {
		if f, l := fs.files[inode], fs.recent[inode]; f != nil && f.loaded() {
			attr, err = f.attr, nil
		} else if l.reply != nil {
			attr, err = attrOf(l.reply.Attr), nil
		}
	})
	return attr, false, err
}

func getAttr(inode uint64) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: inode}}}
}

// Readlink returns the target of a symbolic link.
func (fs *FS) Readlink(ctx context.Context, inode uint64) (string, error) {
	reply, err := fs.call(ctx, getAttr(inode), nil)
	if err == nil && reply.Attr.Mode&syscall.S_IFMT != syscall.S_IFLNK {
		err = syscall.EINVAL
	}
	return string(reply.GetTarget()), err
}

// Usage returns the current usage.
func (fs *FS) Usage(ctx context.Context) (u Usage, err error) {
	_, err = fs.call(ctx, getAttr(files.RootInode), func(reply *filespb.Reply) { u = usageOf(reply) })
	return u, err
}

// LastUsage returns the usage in the name server's last reply.
func (fs *FS) LastUsage() (u Usage) {
	fs.locked(func() { u = fs.usage })
	return u
}

// List returns a page of a directory's entries after a name, in order. The first page begins with "..".
func (fs *FS) List(ctx context.Context, dir uint64, after string) (page []*filespb.Entry, more bool, err error) {
	reply, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: dir, After: []byte(after)}}}, nil)
	return reply.GetEntries(), reply.GetMore(), err
}

// Entry is a name with its attributes.
type Entry struct {
	Name string
	Attr
}

// ListAttributes is List with attributes, and without "..".
func (fs *FS) ListAttributes(ctx context.Context, dir uint64, after string) (page []Entry, more bool, err error) {
	r := &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: dir, After: []byte(after), Attributes: true}}}
	reply, err := fs.call(ctx, r, func(reply *filespb.Reply) {
		for _, e := range reply.Entries {
			if e.Attr != nil {
				page = append(page, Entry{string(e.Name), fs.current(e.Attr)})
			}
		}
	})
	return page, reply.GetMore(), err
}

// Mkdir creates a directory.
func (fs *FS) Mkdir(ctx context.Context, dir uint64, name string, mode, uid, gid uint32) (Attr, error) {
	return fs.create(ctx, &filespb.Create{Dir: dir, Name: []byte(name), Mode: syscall.S_IFDIR | mode&0o7777, Uid: uid, Gid: gid})
}

// Symlink creates a symbolic link.
func (fs *FS) Symlink(ctx context.Context, dir uint64, name, target string, uid, gid uint32) (Attr, error) {
	return fs.create(ctx, &filespb.Create{Dir: dir, Name: []byte(name), Mode: syscall.S_IFLNK | 0o777, Uid: uid, Gid: gid, Target: []byte(target)})
}

func (fs *FS) create(ctx context.Context, r *filespb.Create) (Attr, error) {
	reply, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Create{Create: r}}, nil)
	if err == syscall.EBUSY { // a cache has a hidden file of that name
		return Attr{}, syscall.EEXIST
	}
	if err != nil {
		return Attr{}, err
	}
	return attrOf(reply.Attr), nil
}

// Remove removes an empty directory, or anything else.
func (fs *FS) Remove(ctx context.Context, dir uint64, name string, directory bool) error {
	_, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Remove{Remove: &filespb.Remove{Dir: dir, Name: []byte(name), Directory: directory}}}, nil)
	return err
}

// Rename moves a name, atomically. With noReplace it fails with EEXIST instead of replacing another.
// It first commits what the node has written to the file, and fails if that is lost.
func (fs *FS) Rename(ctx context.Context, dir uint64, name string, toDir uint64, toName string, noReplace bool) error {
	if err := fs.publish(ctx, dir, name); err != nil {
		return err
	}
	r := &filespb.Rename{Dir: dir, Name: []byte(name), ToDir: toDir, ToName: []byte(toName), NoReplace: noReplace}
	_, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Rename{Rename: r}}, nil)
	return err
}

// SetAttr sets the attributes that are present. A time that it sets outlasts the commit of earlier writes.
func (fs *FS) SetAttr(ctx context.Context, r *filespb.SetAttr) (attr Attr, err error) {
	var f *file
	fs.locked(func() { f = fs.files[r.Inode] })
	if f != nil {
		if err := f.busy.Acquire(ctx); err != nil {
			return attr, err
		}
		defer f.busy.Release()
	}
	_, err = fs.call(ctx, &filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: r}}, func(reply *filespb.Reply) {
		if f != nil && r.Mtime != nil {
			f.touched = false
		}
		attr = fs.current(reply.Attr)
	})
	if err == syscall.ESTALE && f != nil { // it has no name, so no other node can tell
		fs.locked(func() {
			if f.loaded() {
				f.attr = f.attr.With(r)
				attr, err = f.attr, nil
			}
		})
	}
	return attr, err
}

// With returns the attributes after a request has set some of them.
func (a Attr) With(r *filespb.SetAttr) Attr {
	if r.Mode != nil {
		a.Mode = a.Mode&syscall.S_IFMT | *r.Mode&0o7777
	}
	set(&a.UID, r.Uid)
	set(&a.GID, r.Gid)
	set(&a.Atime, r.Atime)
	set(&a.Mtime, r.Mtime)
	return a
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}
