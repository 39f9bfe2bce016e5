package mount

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/node"
	"strake/files/node/attrs"
	"strake/proto/filespb"
)

const (
	// ioSize is the size of reads and writes that stat recommends.
	ioSize = 128 << 10
	// sectorSize is the unit in which stat counts a file's space.
	sectorSize = 512
	// timeoutRounding is how much longer than a lifetime the kernel may keep attributes, because it counts in ticks.
	timeoutRounding = 20 * time.Millisecond
)

func split(ns int64) (seconds uint64, nanoseconds uint32) {
	t := time.Unix(0, ns)
	return uint64(t.Unix()), uint32(t.Nanosecond())
}

// attributes converts attributes for a reply. A link count of 1 tells find(1) that a directory's
// number of subdirectories is unknown.
func (f *fileSystem) attributes(a node.Attr) (out fuse.Attr) {
	out = fuse.Attr{
		Ino:     uint64(a.Inode),
		Mode:    a.Mode,
		Nlink:   1 + a.ExtraLinks,
		Owner:   fuse.Owner{Uid: a.UID, Gid: a.GID},
		Size:    a.Size,
		Blocks:  a.Blocks * (files.BlockSize / sectorSize),
		Blksize: ioSize,
	}
	out.Atime, out.Atimensec = split(a.Atime)
	out.Mtime, out.Mtimensec = split(a.Mtime)
	out.Ctime, out.Ctimensec = split(a.Ctime)
	if a.Inode == f.ids.Top && f.onlyUser != nil {
		out.Uid = *f.onlyUser
		out.Mode = syscall.S_IFDIR | ownerBits(a, *f.onlyUser)
	}
	return out
}

// ownerBits returns a user's permissions on an inode, ignoring groups, in the position of the owner's mode
// bits.
func ownerBits(a node.Attr, uid uint32) (bits uint32) {
	for right := uint32(1); right <= 4; right <<= 1 {
		if a.Protection().Allows(uid, nil, right) {
			bits |= right << 6
		}
	}
	return bits
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	defer f.restarts.End(in.Pid, f.restarts.Begin(in.Pid))
	if f.inodes.unverified(f.ids.Inode(in.NodeId)) {
		return fuse.EIO
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		askedAt := f.rt.Now()
		a, linked, err := f.getAttr(ctx, f.ids.Inode(in.NodeId))
		if err != nil && err != syscall.ESTALE {
			return err
		}
		// For a removed file, the node may have no attributes, or only those of the older version that its
		// open handles read.
		_, last := f.inodes.last(f.ids.Inode(in.NodeId))
		ofOpenFile := in.Flags()&fuse.FUSE_GETATTR_FH != 0
		olderThanShown := !linked && a.Version < last.Version
		if err == syscall.ESTALE || olderThanShown && !ofOpenFile {
			a = last
		}
		out.Attr = f.attributes(a)
		if !linked {
			out.Nlink = 0
		}
		lifetime := f.limitLifetime(a, f.inodes.described(a))
		if !f.mayHaveMissedNotice(askedAt) {
			out.SetTimeout(lifetime)
		}
		f.reportSize(ctx, a)
		return nil
	})
}

// limitLifetime lets the kernel keep a directory's attributes only under the node's lease on them. No lookup renews
// those of a directory at which a path starts, and the kernel checks permissions by them. A mount that caches names
// follows other nodes' changes instead (notices.go).
func (f *fileSystem) limitLifetime(a node.Attr, lifetime time.Duration) time.Duration {
	if !isDirectory(a) || f.inodes.cacheNames > 0 || f.fs.ReadOnly() {
		return lifetime
	}
	return min(lifetime, max(0, f.fs.LendDirectory(a)-timeoutRounding))
}

// getAttr answers for the top directory from memory if the cell takes longer than statTimeout.
func (f *fileSystem) getAttr(ctx context.Context, inode files.Inode) (a node.Attr, linked bool, err error) {
	if inode != f.ids.Top {
		return f.fs.GetAttr(ctx, inode)
	}
	last := f.root.Load()
	if last != nil {
		var cancel context.CancelFunc
		ctx, cancel = f.rt.WithTimeout(ctx, statTimeout)
		defer cancel()
	}
	a, linked, err = f.fs.GetAttr(ctx, inode)
	switch {
	case err == nil:
		f.root.Store(&a)
		f.topIsGuessed.Store(false)
	case last != nil && err != syscall.ESTALE: // A mounted subdirectory can be removed.
		f.topIsGuessed.Store(true)
		return *last, true, nil
	}
	return a, linked, err
}

// confirmRights must precede a request that reveals the names in a directory. If the kernel may have checked the caller's
// rights by attributes that getAttr took from memory, it waits for the real ones. If those differ, it fails with ESTALE,
// which makes the kernel check again.
func (f *fileSystem) confirmRights(ctx context.Context, dir files.Inode) error {
	if dir != f.ids.Top || !f.topIsGuessed.Load() {
		return nil
	}
	guessed := f.root.Load()
	a, _, err := f.fs.GetAttr(ctx, dir)
	if err == nil && a.Protection() != guessed.Protection() {
		return syscall.ESTALE
	}
	return err
}

func (f *fileSystem) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		defer f.recordFileByNumber(f.ids.Inode(in.NodeId))
		var a node.Attr
		r, setsAttributes := decodeChanges(f.ids.Inode(in.NodeId), in)
		size, resize := in.GetSize()
		// The kernel leaves it to the mount to clear the set-user-ID bit. Before a write, it sends
		// a request that sets nothing.
		setsNothing := !setsAttributes && !resize
		if in.Valid&fuse.FATTR_KILL_SUIDGID != 0 || setsNothing {
			clearsBits := f.addUnprivileged(r)
			setsAttributes = setsAttributes || clearsBits
		}
		if resize {
			a, err = f.truncate(ctx, &in.SetAttrInCommon, size)
			if err == nil {
				err = f.awaitRaise(ctx, a.Inode)
			}
		}
		if err == nil && (setsAttributes || !resize) {
			a, err = f.setAttrAs(ctx, in.Caller.Uid, r)
		}
		if err == syscall.ESTALE { // answer as if the change had come just before the removal
			_, last := f.inodes.last(f.ids.Inode(in.NodeId))
			a, err = last.With(r), nil
		}
		if err == nil {
			f.inodes.described(a)
			f.inodes.resized(a)
			out.Attr = f.attributes(a) // no lifetime, because the mount does not know whether the file has a name
		}
		return err
	})
}

// setAttrAs sets attributes for a user. Only root may give a file to a group that has no room for it.
func (f *fileSystem) setAttrAs(ctx context.Context, uid uint32, r *filespb.SetAttr) (node.Attr, error) {
	_, last := f.inodes.last(files.Inode(r.Inode))
	if r.Gid == nil || *r.Gid == last.GID || uid == 0 || !f.fs.LastUsage().HasQuotas {
		return f.fs.SetAttr(ctx, r)
	}
	if err := f.regrouping.Acquire(ctx); err != nil {
		return node.Attr{}, err
	}
	defer f.regrouping.Release()
	if err := f.fs.CheckGroup(ctx, files.Inode(r.Inode), *r.Gid); err != nil {
		return node.Attr{}, err
	}
	return f.fs.SetAttr(ctx, r)
}

// addUnprivileged makes a request also clear the set-user-ID and set-group-ID bits, and reports whether
// either was set.
func (f *fileSystem) addUnprivileged(r *filespb.SetAttr) bool {
	_, last := f.inodes.last(files.Inode(r.Inode))
	mode := attrs.Unprivileged(last.Mode)
	if r.Mode != nil || mode == last.Mode || last.Mode&syscall.S_IFMT == syscall.S_IFDIR {
		return false
	}
	r.Mode = &mode
	return true
}

// truncate sets the size through the request's handle, or through a temporary handle if there is none.
func (f *fileSystem) truncate(ctx context.Context, in *fuse.SetAttrInCommon, size uint64) (node.Attr, error) {
	number, hasHandle := in.GetFh()
	h := f.handle(number)
	if !hasHandle && size == 0 {
		// For O_TRUNC, the kernel truncates by path right after the open. Through that handle, the
		// truncation is committed together with the new content, so that other nodes never see the
		// file empty.
		h = f.inodes.opening(f.ids.Inode(in.NodeId), in.Pid)
	}
	if h == nil {
		return f.truncateByPath(ctx, f.ids.Inode(in.NodeId), size)
	}
	err := f.ready(ctx, h)
	if err == nil {
		err = h.Truncate(ctx, size)
	}
	a, _ := h.Attr()
	return a, err
}

func (f *fileSystem) truncateByPath(ctx context.Context, number files.Inode, size uint64) (node.Attr, error) {
	_, last := f.inodes.last(number)
	h, err := f.fs.OpenFound(ctx, last, true)
	if err != nil {
		return last, err
	}
	err = f.await(ctx, f.inodes.writtenBack(number))
	if err == nil {
		err = h.Truncate(ctx, size)
	}
	err = cmp.Or(err, h.Close(ctx))
	if a, _ := h.Attr(); a.Inode == number {
		return a, err
	}
	return last, err // a cache has given the name a new inode, and this one stays as it is for its readers
}
