package openfile

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/connection"
	"strake/proto/filespb"
)

// Current merges what the name server has reported with the node's own changes, and returns the result. If
// the file is open, the report also updates its attributes. The caller holds mu.
func (t *Table) Current(reported *filespb.Attr) attrs.Attr {
	a := attrs.Of(reported)
	if own, ok := t.committed[a.Inode]; ok && own.Version > a.Version {
		a = own
	}
	f := t.files[a.Inode]
	if f == nil {
		return a
	}
	if (!f.changed || f.releasing != nil) && a.Version > f.attr.Version {
		f.noteVersion(a.Version)
		return a
	}
	if !f.exclusive() { // The changes may yet be lost, and an open must not then get their outdated base version.
		f.newest = max(f.newest, a.Version)
	}
	outdated := a.Version < f.attr.Version
	if f.changed || outdated {
		a.Size, a.Blocks = f.attr.Size, f.attr.Blocks
		a.Ctime = max(a.Ctime, f.attr.Ctime) // The commit makes the same choice (invariant F11 of package files).
	}
	if f.touched || outdated {
		a.Mtime = f.attr.Mtime
	}
	a = f.deferred.Over(a)
	// Any node can change these without a commit.
	f.attr.Mode, f.attr.UID, f.attr.GID = a.Mode, a.UID, a.GID
	f.attr.Atime, f.attr.Mtime, f.attr.Ctime = a.Atime, a.Mtime, a.Ctime
	f.attr.ExtraLinks, f.attr.HasXattrs, f.attr.Project = a.ExtraLinks, a.HasXattrs, a.Project
	f.attr.AccessACL, f.attr.DefaultACL = a.AccessACL, a.DefaultACL
	return a
}

// GetAttr returns the attributes of an inode. It also works for an inode that was removed while the node
// has it open, or just after the node has looked it up.
func (t *Table) GetAttr(ctx context.Context, inode files.Inode) (attr attrs.Attr, linked bool, err error) {
	_, err = t.Conn.Call(ctx, connection.GetAttrRequest(inode), func(reply *filespb.Reply) { attr = t.Current(reply.Attr) })
	if err != syscall.ESTALE {
		return attr, true, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.files[inode]; f != nil && f.loaded() {
		return f.attr, false, nil
	}
	if lookup, ok := t.recent[inode]; ok {
		return attrs.Of(lookup.reply.Attr), false, nil
	}
	return attrs.Attr{}, false, err
}

// SetAttr sets the attributes that are present. A time that it sets is not overwritten by the commit of
// earlier writes. The change is durable when it returns, except that a change to a new file may wait for
// that file's commit: see deferred.go.
func (t *Table) SetAttr(ctx context.Context, r *filespb.SetAttr) (attr attrs.Attr, err error) {
	t.mu.Lock()
	f := t.files[files.Inode(r.Inode)]
	t.mu.Unlock()
	if f != nil {
		return f.setAttr(ctx, r)
	}
	_, err = t.Conn.Call(ctx, connection.SetAttrRequest(r), func(reply *filespb.Reply) { attr = t.Current(reply.Attr) })
	return attr, err
}

// setAttr is SetAttr for a file that is open.
func (f *file) setAttr(ctx context.Context, r *filespb.SetAttr) (attr attrs.Attr, err error) {
	if err := f.table.CheckProgram(ctx); err != nil {
		return attrs.Attr{}, err
	}
	attr, isDeferred, err := f.tryToDefer(ctx, r)
	if isDeferred || err != nil {
		return attr, err
	}
	if err := f.commitDeferredRights(ctx); err != nil {
		return attrs.Attr{}, err
	}
	if err := f.busy.Acquire(ctx); err != nil { // A commit in flight could otherwise overwrite the time.
		return attrs.Attr{}, err
	}
	defer f.busy.Release()
	defer f.saveLog()
	_, err = f.table.Conn.Call(ctx, connection.SetAttrRequest(r), func(reply *filespb.Reply) {
		if r.Mtime != nil {
			f.touched, f.committed.mtime = false, *r.Mtime
		}
		if r.Atime != nil && f.deferred.Set != nil {
			f.deferred.Set.Atime = nil
		}
		attr = f.table.Current(reply.Attr)
		f.logAttributes(ctx)
	})
	if err == syscall.ESTALE {
		return f.setAttrLocally(r)
	}
	return attr, err
}

// setAttrLocally changes the attributes of a file that has no name, so that no other node can ask for them.
func (f *file) setAttrLocally(r *filespb.SetAttr) (attrs.Attr, error) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if !f.loaded() {
		return attrs.Attr{}, syscall.ESTALE
	}
	f.attr = f.attr.With(r)
	return f.attr, nil
}
