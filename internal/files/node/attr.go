package node

import (
	"context"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// permissionBits is the part of a mode that is not the kind.
const permissionBits = 0o7777

// Attr holds the attributes of an inode. Times are in Unix nanoseconds.
type Attr struct {
	Inode               files.Inode
	Mode, UID, GID      uint32
	Size, Blocks        uint64
	Atime, Mtime, Ctime int64
	Version             files.Clock // changes with each commit
	ExtraLinks          uint32      // its names, less one
	HasXattrs           bool
	// Target is that of a symbolic link. Only Lookup sets it, and only if the name server is newer than release 0.3.0.
	Target string
}

func attrOf(a *filespb.Attr) Attr {
	return Attr{
		Inode:   files.Inode(a.Inode),
		Mode:    a.Mode,
		UID:     a.Uid,
		GID:     a.Gid,
		Size:    a.Size,
		Blocks:  a.Blocks,
		Atime:   a.Atime,
		Mtime:   a.Mtime,
		Ctime:   a.Ctime,
		Version: files.Clock(a.Version),

		ExtraLinks: a.ExtraLinks,
		HasXattrs:  a.HasXattrs,
	}
}

// With returns the attributes after a request has set some of them.
func (a Attr) With(r *filespb.SetAttr) Attr {
	if r.Mode != nil {
		a.Mode = a.Mode&syscall.S_IFMT | *r.Mode&permissionBits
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

// current merges what the name server has reported with the node's own changes, and returns the result. An open file
// learns from the report too. The caller holds mu.
func (fs *FS) current(reported *filespb.Attr) Attr {
	a := attrOf(reported)
	if own, ok := fs.committed[a.Inode]; ok && own.Version > a.Version {
		a = own
	}
	f := fs.files[a.Inode]
	if f == nil {
		return a
	}
	if (!f.changed || f.releasing != nil) && a.Version > f.attr.Version {
		f.heardOf(a.Version)
		return a
	}
	outdated := a.Version < f.attr.Version
	if f.changed || outdated {
		a.Size, a.Blocks = f.attr.Size, f.attr.Blocks
		a.Ctime = max(a.Ctime, f.attr.Ctime) // The commit makes the same choice (F11).
	}
	if f.touched || outdated {
		a.Mtime = f.attr.Mtime
	}
	a = f.deferred.over(a)
	// Any node can change these without a commit.
	f.attr.Mode, f.attr.UID, f.attr.GID = a.Mode, a.UID, a.GID
	f.attr.Atime, f.attr.Mtime, f.attr.Ctime = a.Atime, a.Mtime, a.Ctime
	f.attr.ExtraLinks, f.attr.HasXattrs = a.ExtraLinks, a.HasXattrs
	return a
}

// GetAttr returns the attributes of an inode. It also knows one that was removed while the node has it open, or
// just after the node has looked it up.
func (fs *FS) GetAttr(ctx context.Context, inode files.Inode) (attr Attr, linked bool, err error) {
	_, err = fs.call(ctx, getAttrRequest(inode), func(reply *filespb.Reply) { attr = fs.current(reply.Attr) })
	if err != syscall.ESTALE {
		return attr, true, err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f := fs.files[inode]; f != nil && f.loaded() {
		return f.attr, false, nil
	}
	if lookup, ok := fs.recent[inode]; ok {
		return attrOf(lookup.reply.Attr), false, nil
	}
	return Attr{}, false, err
}

// SetAttr sets the attributes that are present. A time that it sets outlasts the commit of earlier writes. The change is
// durable when it returns, except that one of a new file may wait for that file's commit: see deferred.go.
func (fs *FS) SetAttr(ctx context.Context, r *filespb.SetAttr) (attr Attr, err error) {
	fs.mu.Lock()
	f := fs.files[files.Inode(r.Inode)]
	fs.mu.Unlock()
	if f != nil {
		return f.setAttr(ctx, r)
	}
	_, err = fs.call(ctx, setAttrRequest(r), func(reply *filespb.Reply) { attr = fs.current(reply.Attr) })
	return attr, err
}

// setAttr is SetAttr for a file that is open.
func (f *file) setAttr(ctx context.Context, r *filespb.SetAttr) (attr Attr, err error) {
	if err := f.fs.checkProgram(ctx); err != nil {
		return Attr{}, err
	}
	attr, isDeferred, err := f.tryToDefer(ctx, r)
	if isDeferred || err != nil {
		return attr, err
	}
	if err := f.commitDeferredRights(ctx); err != nil {
		return Attr{}, err
	}
	if err := f.busy.Acquire(ctx); err != nil { // A commit in flight could otherwise overwrite the time.
		return Attr{}, err
	}
	defer f.busy.Release()
	defer f.saveLog()
	_, err = f.fs.call(ctx, setAttrRequest(r), func(reply *filespb.Reply) {
		if r.Mtime != nil {
			f.touched = false
		}
		if r.Atime != nil && f.deferred.set != nil {
			f.deferred.set.Atime = nil
		}
		attr = f.fs.current(reply.Attr)
		f.logAttributes(ctx)
	})
	if err == syscall.ESTALE {
		return f.setAttrLocally(r)
	}
	return attr, err
}

// setAttrLocally changes the attributes of a file that has no name, so that no other node can ask for them.
func (f *file) setAttrLocally(r *filespb.SetAttr) (Attr, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if !f.loaded() {
		return Attr{}, syscall.ESTALE
	}
	f.attr = f.attr.With(r)
	return f.attr, nil
}

// Usage returns the current usage.
func (fs *FS) Usage(ctx context.Context) (u Usage, err error) {
	_, err = fs.call(ctx, getAttrRequest(files.RootInode), func(reply *filespb.Reply) { u = usageOf(reply) })
	return u, err
}

// LastUsage returns the usage in the name server's last reply.
func (fs *FS) LastUsage() Usage {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.usage
}
