package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
)

// describe fills the reply to a request that finds or creates a name.
func (f *fileSystem) describe(ctx context.Context, at nodePlace, a node.Attr, out *fuse.EntryOut) {
	f.fillEntry(at, a, f.inodes.found(f.nameAt(at), a), out)
	f.reportSize(ctx, a)
}

func (f *fileSystem) fillEntry(at nodePlace, a node.Attr, l lifetimes, out *fuse.EntryOut) {
	out.NodeId, out.Attr = f.ids.Found(at, a), f.attributes(a)
	if !f.policy.Follows(coherence.DirectoryAlias) {
		out.NodeId = uint64(a.Inode)
	}
	if !f.policy.Follows(coherence.UncachedNames) {
		l.name = l.attributes
	}
	out.SetEntryTimeout(l.name)
	out.SetAttrTimeout(f.limitLifetime(a, l.attributes))
}

func (f *fileSystem) nameAt(at nodePlace) entryName {
	return entryName{f.ids.Inode(at.Parent), at.Name}
}

// entry serves a request that finds or creates a name.
func (f *fileSystem) entry(in *fuse.InHeader, name string, out *fuse.EntryOut, get func(context.Context) (node.Attr, error)) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error {
		defer f.expireIfLate(f.rt.Now(), out)
		a, err := get(ctx)
		if err == nil {
			f.describe(ctx, placeAt(in.NodeId, name), a, out)
		}
		return err
	})
}

func (f *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	r, ahead := f.restarts.BeginLookup(in.Pid, in.NodeId, name)
	defer f.restarts.End(in.Pid, r)
	defer func() {
		found := node.Attr{Inode: files.Inode(out.Ino), Mode: out.Mode}
		f.restarts.LookedUp(in.Pid, in.NodeId, name, found)
		if isLink(found) {
			f.lastLookups.RecordLink(in.Pid, f.ids.Inode(in.NodeId))
		}
	}()
	status := f.entry(in, name, out, func(ctx context.Context) (node.Attr, error) {
		if err := f.confirmRights(ctx, f.ids.Inode(in.NodeId)); err != nil {
			return node.Attr{}, err
		}
		if r == nil || !f.policy.Follows(coherence.OpenAhead) {
			return f.fs.Lookup(ctx, f.ids.Inode(in.NodeId), name)
		}
		return f.lookUpAgain(ctx, in, name, r, ahead)
	})
	at := placeAt(in.NodeId, name)
	switch status {
	case fuse.OK:
		f.lastLookups.Record(in.Pid, f.nameAt(at), files.Inode(out.Ino))
	case fuse.ENOENT:
		f.inodes.removed(f.nameAt(at))
	case fuse.EIO, fuse.EINTR: // the cell has not answered, which says nothing about the name
		if a, ok := f.inodes.recall(f.nameAt(at)); ok {
			f.fillEntry(at, a, lifetimes{}, out)
			f.reportSize(context.Background(), a)
			return fuse.OK
		}
	}
	return status
}

func (f *fileSystem) Forget(id, lookups uint64) {
	f.inodes.forget(f.ids.Inode(id), lookups)
	f.ids.Forget(id, lookups)
}

func (f *fileSystem) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(&in.InHeader, name, out, func(ctx context.Context) (node.Attr, error) {
		return f.fs.Mkdir(ctx, f.ids.Inode(in.NodeId), name, in.Mode, f.creator(&in.InHeader, in.Umask).User.Creator())
	})
}

func (f *fileSystem) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(in, name, out, func(ctx context.Context) (node.Attr, error) {
		a, err := f.fs.Symlink(ctx, f.ids.Inode(in.NodeId), name, target, f.walker(in).User.Creator())
		a.Target = target
		return a, err
	})
}

func (f *fileSystem) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	kind := in.Mode & syscall.S_IFMT
	if kind != syscall.S_IFREG && kind != syscall.S_IFIFO && kind != syscall.S_IFSOCK {
		return fuse.EPERM
	}
	return f.entry(&in.InHeader, name, out, func(ctx context.Context) (node.Attr, error) {
		if kind != syscall.S_IFREG {
			return f.fs.Mknod(ctx, f.ids.Inode(in.NodeId), name, in.Mode, f.creator(&in.InHeader, in.Umask).User.Creator())
		}
		h, err := f.creator(&in.InHeader, in.Umask).Create(ctx, f.ids.Inode(in.NodeId), name, syscall.O_EXCL, in.Mode)
		if err != nil {
			return node.Attr{}, err
		}
		err = h.Close(ctx)
		a, _ := h.Attr()
		return a, err
	})
}

func (f *fileSystem) Link(_ <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(&in.InHeader, name, out, func(ctx context.Context) (node.Attr, error) {
		return f.fs.Link(ctx, f.ids.Inode(in.Oldnodeid), f.ids.Inode(in.NodeId), name)
	})
}

func (f *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	_, a := f.inodes.last(f.ids.Inode(in.NodeId))
	if a.Target != "" {
		return []byte(a.Target), fuse.OK
	}
	status := f.requests.Run(in, func(ctx context.Context) (err error) {
		a.Target, err = f.fs.Readlink(ctx, f.ids.Inode(in.NodeId))
		if err == syscall.ESTALE {
			return syscall.ENOENT
		}
		return err
	})
	return []byte(a.Target), status
}

func (f *fileSystem) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.remove(in, name, false)
}

func (f *fileSystem) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.remove(in, name, true)
}

func (f *fileSystem) remove(in *fuse.InHeader, name string, directory bool) fuse.Status {
	status := f.requests.Run(in, func(ctx context.Context) error { return f.fs.Remove(ctx, f.ids.Inode(in.NodeId), name, directory) })
	if status == fuse.OK {
		f.inodes.removed(f.nameAt(placeAt(in.NodeId, name)))
	}
	return status
}

func (f *fileSystem) Rename(_ <-chan struct{}, in *fuse.RenameIn, name, toName string) fuse.Status {
	const noReplace = 1
	if in.Flags&^noReplace != 0 {
		return fuse.EINVAL
	}
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		return f.fs.Rename(ctx, f.ids.Inode(in.NodeId), name, f.ids.Inode(in.Newdir), toName, in.Flags == noReplace)
	})
	if status == fuse.OK {
		from, to := placeAt(in.NodeId, name), placeAt(in.Newdir, toName)
		f.ids.Renamed(from, to)
		f.inodes.renamed(f.nameAt(from), f.nameAt(to))
	}
	return status
}
