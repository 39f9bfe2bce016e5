package mount

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/node"
	"strake/internal/fusemount"
)

const (
	// attrTimeout is how long fstat may lag behind other nodes' commits.
	attrTimeout = time.Second
	// statTimeout is how long statfs, and stat of the top directory, wait before they answer with what the node
	// last knew. df and the tools that manage mounts must work during an outage.
	statTimeout = time.Second
	// ioSize is the size of reads and writes that stat recommends.
	ioSize = 128 << 10
)

// Options configure Start.
type Options struct {
	fusemount.Options
	Timeout time.Duration
	Stalls  fusemount.Stalls
	// OnlyUser, if not nil, closes the top directory to all but root and that user.
	OnlyUser *uint32
}

type fileSystem struct {
	fuse.RawFileSystem
	fs       *node.FS
	requests *fusemount.Requests
	server   *fuse.Server
	onlyUser *uint32
	root     atomic.Pointer[node.Attr] // as last seen

	mu      sync.Mutex // guards all below
	last    uint64     // of the handles' numbers
	handles map[uint64]*node.Handle
	killed  map[uint64]bool // in a cache: the handle was last closed by the death of a process
	dirs    map[uint64]*directory
	kernel  map[uint64]versions
}

// versions says what the kernel has of a regular file.
type versions struct{ attributes, pages uint64 }

// Start mounts fs, which must stay open until the mount is done.
func Start(fs *node.FS, dir string, o Options) (*fusemount.Mount, error) {
	f := &fileSystem{RawFileSystem: fuse.NewDefaultRawFileSystem(), fs: fs, onlyUser: o.OnlyUser,
		requests: fusemount.NewRequests(context.Background(), o.Timeout, o.Stalls, o.Logger),
		handles:  map[uint64]*node.Handle{}, killed: map[uint64]bool{}, dirs: map[uint64]*directory{}, kernel: map[uint64]versions{}}
	o.Mutable, o.Writable = true, o.Writable && !fs.ReadOnly()
	return fusemount.Start(f, dir, o.Options, f.requests.Close)
}

func (f *fileSystem) Init(s *fuse.Server) { f.server = s }

func split(ns int64) (seconds uint64, nanoseconds uint32) {
	t := time.Unix(0, ns)
	return uint64(t.Unix()), uint32(t.Nanosecond())
}

// attributes converts attributes for a reply. A link count of 1 tells find(1) that a directory's number of subdirectories is unknown.
func (f *fileSystem) attributes(a node.Attr) (out fuse.Attr) {
	out = fuse.Attr{Ino: a.Inode, Mode: a.Mode, Nlink: 1, Owner: fuse.Owner{Uid: a.UID, Gid: a.GID}, Size: a.Size, Blocks: a.Blocks * (files.BlockSize / 512), Blksize: ioSize}
	out.Atime, out.Atimensec = split(a.Atime)
	out.Mtime, out.Mtimensec = split(a.Mtime)
	out.Ctime, out.Ctimensec = split(a.Ctime)
	switch {
	case a.Inode == files.RootInode && f.onlyUser != nil:
		out.Uid, out.Mode = *f.onlyUser, syscall.S_IFDIR|ownerBits(a, *f.onlyUser)
	case a.Mode&syscall.S_IFMT == syscall.S_IFREG:
		f.mu.Lock()
		defer f.mu.Unlock()
		f.kernel[a.Inode] = versions{a.Version, f.kernel[a.Inode].pages}
	}
	return out
}

// ownerBits returns a user's rights to an inode, leaving groups aside, as an owner's.
func ownerBits(a node.Attr, uid uint32) uint32 {
	if a.UID == uid {
		return a.Mode & 0o700
	}
	return a.Mode & 0o007 << 6
}

func (f *fileSystem) describe(a node.Attr, out *fuse.EntryOut) {
	out.NodeId, out.Attr = a.Inode, f.attributes(a)
	out.SetAttrTimeout(attrTimeout)
}

// entry serves a request that finds or makes an inode.
func (f *fileSystem) entry(in *fuse.InHeader, out *fuse.EntryOut, get func(context.Context) (node.Attr, error)) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error {
		a, err := get(ctx)
		if err == nil {
			f.describe(a, out)
		}
		return err
	})
}

func (f *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(in, out, func(ctx context.Context) (node.Attr, error) { return f.fs.Lookup(ctx, in.NodeId, name) })
}

func (f *fileSystem) Forget(inode, _ uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.kernel, inode)
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		a, linked, err := f.getAttr(ctx, in.NodeId)
		if err != nil {
			return err
		}
		if out.Attr = f.attributes(a); !linked {
			out.Nlink = 0
		}
		out.SetTimeout(attrTimeout)
		return nil
	})
}

func (f *fileSystem) getAttr(ctx context.Context, inode uint64) (node.Attr, bool, error) {
	last := f.root.Load()
	if inode == files.RootInode && last != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, statTimeout)
		defer cancel()
	}
	a, linked, err := f.fs.GetAttr(ctx, inode)
	switch {
	case inode != files.RootInode:
	case err == nil:
		f.root.Store(&a)
	case last != nil:
		return *last, true, nil
	}
	return a, linked, err
}

func (f *fileSystem) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		var a node.Attr
		r, some := changesOf(in)
		size, resize := in.GetSize()
		if resize {
			a, err = f.truncate(ctx, &in.SetAttrInCommon, size)
		}
		if err == nil && (some || !resize) {
			a, err = f.fs.SetAttr(ctx, r)
		}
		if err == nil {
			out.Attr = f.attributes(a) // without a timeout, because it does not know whether the file has a name
		}
		return err
	})
}

// changesOf returns what a request sets besides the size.
func changesOf(in *fuse.SetAttrIn) (r *filespb.SetAttr, some bool) {
	r = &filespb.SetAttr{Inode: in.NodeId}
	if mode, ok := in.GetMode(); ok {
		r.Mode = &mode
	}
	if uid, ok := in.GetUID(); ok {
		r.Uid = &uid
	}
	if gid, ok := in.GetGID(); ok {
		r.Gid = &gid
	}
	if t, ok := in.GetATime(); ok {
		r.Atime = new(nanoseconds(t))
	}
	if t, ok := in.GetMTime(); ok && in.Valid&fuse.FATTR_SIZE == 0 { // a truncation sets it anyway
		r.Mtime = new(nanoseconds(t))
	}
	return r, r.Mode != nil || r.Uid != nil || r.Gid != nil || r.Atime != nil || r.Mtime != nil
}

// nanoseconds clamps a time to the years that 64 bits hold, 1678 to 2262.
func nanoseconds(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }

func (f *fileSystem) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(&in.InHeader, out, func(ctx context.Context) (node.Attr, error) {
		return f.fs.Mkdir(ctx, in.NodeId, name, in.Mode, in.Uid, in.Gid)
	})
}

func (f *fileSystem) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	return f.entry(in, out, func(ctx context.Context) (node.Attr, error) {
		return f.fs.Symlink(ctx, in.NodeId, name, target, in.Uid, in.Gid)
	})
}

func (f *fileSystem) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if in.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return fuse.EPERM
	}
	return f.entry(&in.InHeader, out, func(ctx context.Context) (node.Attr, error) {
		h, err := f.fs.CreateFile(ctx, in.NodeId, name, in.Mode, in.Uid, in.Gid)
		if err != nil {
			return node.Attr{}, err
		}
		a, _ := h.Attr()
		return a, h.Close(ctx)
	})
}

// Link fails as on other file systems without hard links.
func (f *fileSystem) Link(<-chan struct{}, *fuse.LinkIn, string, *fuse.EntryOut) fuse.Status {
	return fuse.EPERM
}

func (f *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	var target string
	status := f.requests.Run(in, func(ctx context.Context) (err error) {
		target, err = f.fs.Readlink(ctx, in.NodeId)
		return err
	})
	return []byte(target), status
}

func (f *fileSystem) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error { return f.fs.Remove(ctx, in.NodeId, name, false) })
}

func (f *fileSystem) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error { return f.fs.Remove(ctx, in.NodeId, name, true) })
}

func (f *fileSystem) Rename(_ <-chan struct{}, in *fuse.RenameIn, name, toName string) fuse.Status {
	const noReplace = 1
	if in.Flags&^noReplace != 0 {
		return fuse.EINVAL
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		return f.fs.Rename(ctx, in.NodeId, name, in.Newdir, toName, in.Flags == noReplace)
	})
}

func (f *fileSystem) StatFs(_ <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, statTimeout)
		defer cancel()
		u, err := f.fs.Usage(ctx)
		if err != nil {
			u = f.fs.LastUsage()
		}
		free := u.Blocks - min(u.Blocks, u.Used)
		*out = fuse.StatfsOut{Bsize: files.BlockSize, Frsize: files.BlockSize, NameLen: files.MaxName,
			Blocks: u.Blocks, Bfree: free, Bavail: free, Files: files.MaxNames, Ffree: files.MaxNames - min(files.MaxNames, u.Names)}
		return nil
	})
}
