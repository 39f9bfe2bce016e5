package mount

import (
	"cmp"
	"context"
	"io"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/internal/files/node"
	"strake/internal/fusemount"
)

func (f *fileSystem) handle(number uint64) *node.Handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.handles[number]
}

func (f *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		h, err := f.fs.CreateFile(ctx, in.NodeId, name, in.Mode, in.Uid, in.Gid)
		switch exclusive := in.Flags&syscall.O_EXCL != 0; {
		case err == syscall.EEXIST && !exclusive: // another node was faster: the kernel looks the name up again, and checks its permissions
			return syscall.ESTALE
		case err == syscall.EBUSY && exclusive:
			return syscall.EEXIST
		case err != nil:
			return err
		}
		a, _ := h.Attr()
		f.describe(a, &out.EntryOut)
		f.opened(h, in.Flags, &out.OpenOut)
		return nil
	})
}

func (f *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		h, err := f.open(ctx, in)
		if err != nil {
			return err
		}
		if !f.opened(h, in.Flags, out) {
			f.server.InodeNotify(in.NodeId, -1, 0) // only the attributes, which takes no lock that a request could hold
		}
		return nil
	})
}

func (f *fileSystem) open(ctx context.Context, in *fuse.OpenIn) (*node.Handle, error) {
	if in.Flags&syscall.O_TRUNC == 0 {
		return f.fs.Open(ctx, in.NodeId, in.Flags&syscall.O_ACCMODE != syscall.O_RDONLY)
	}
	h, err := f.fs.OpenTruncated(ctx, in.NodeId)
	if err == nil && in.Uid != 0 {
		if err = h.DropPrivileges(ctx); err != nil {
			return nil, cmp.Or(err, h.Close(ctx))
		}
	}
	return h, err
}

// opened registers a handle, and reports whether the kernel's attributes are those of its version.
func (f *fileSystem) opened(h *node.Handle, flags uint32, out *fuse.OpenOut) (current bool) {
	a, _ := h.Attr()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last++
	out.Fh, f.handles[f.last] = f.last, h
	known := f.kernel[a.Inode]
	f.kernel[a.Inode] = versions{known.attributes, a.Version}
	if known.pages == a.Version {
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	switch {
	case flags&(syscall.O_ACCMODE|syscall.O_TRUNC) == syscall.O_RDONLY:
		out.OpenFlags |= fuse.FOPEN_NOFLUSH
	case flags&syscall.O_ACCMODE == syscall.O_WRONLY || flags&syscall.O_APPEND != 0: // it saves a copy, and the kernel may not know the end
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
	return known.attributes == a.Version
}

// content is the fusemount.Source of a handle.
type content struct{ h *node.Handle }

func (c content) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	return c.h.ReadAt(ctx, p, uint64(offset))
}

func (c content) Prefetch(ctx context.Context, p []byte, offset int64) error {
	n, err := c.ReadAt(ctx, p, offset)
	if err == nil && n < len(p) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (result fuse.ReadResult, _ fuse.Status) {
	h := f.handle(in.Fh)
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		a, generation := h.Attr()
		read := f.requests.Read
		if generation == 0 || in.Flags&(syscall.O_DIRECT|syscall.O_ACCMODE) != 0 {
			read = f.requests.ReadThrough
		}
		result, err = read(ctx, fusemount.File{ID: generation, Size: int64(a.Size), Source: content{h}}, buf[:in.Size], int64(in.Offset))
		return err
	})
	if status != fuse.OK {
		return nil, status // go-fuse ignores the status if there is a result
	}
	return result, fuse.OK
}

func (f *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h, n := f.handle(in.Fh), 0
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		if in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 { // the kernel does that itself only for writes through its cache
			if err := h.DropPrivileges(ctx); err != nil {
				return err
			}
		}
		if in.Flags&syscall.O_APPEND != 0 && in.WriteFlags&fuse.WRITE_CACHE == 0 {
			n, err = h.Append(ctx, data)
		} else {
			n, err = h.WriteAt(ctx, data, in.Offset)
		}
		if err == nil && in.Flags&syscall.O_DSYNC != 0 {
			err = h.Sync(ctx)
		}
		return err
	})
	return uint32(n), status
}

// truncate sets the size through the request's handle, or through one of its own.
func (f *fileSystem) truncate(ctx context.Context, in *fuse.SetAttrInCommon, size uint64) (a node.Attr, err error) {
	number, open := in.GetFh()
	h := f.handle(number)
	if !open {
		if h, err = f.fs.Open(ctx, in.NodeId, true); err != nil {
			return a, err
		}
	}
	if err = h.Truncate(ctx, size); !open {
		err = cmp.Or(err, h.Close(ctx))
	}
	a, _ = h.Attr()
	return a, err
}

// Fallocate only extends a file. No space can be reserved, because every write takes new blocks.
func (f *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.ENOTSUP
	}
	h := f.handle(in.Fh)
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if a, _ := h.Attr(); in.Mode == 0 && a.Size < in.Offset+in.Length {
			return h.Truncate(ctx, in.Offset+in.Length)
		}
		return nil
	})
}

func (f *fileSystem) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if f.fs.Cache() {
		killed := fusemount.Dying(in.Pid)
		f.mu.Lock()
		f.killed[in.Fh] = killed
		f.mu.Unlock()
		if killed {
			return fuse.OK
		}
	}
	return f.requests.Run(&in.InHeader, f.handle(in.Fh).Flush)
}

func (f *fileSystem) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.requests.Run(&in.InHeader, f.handle(in.Fh).Sync)
}

// Release commits what a shared map wrote after the last close. No program waits for it.
func (f *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	end := f.handle(in.Fh).Close
	f.mu.Lock()
	if f.killed[in.Fh] {
		end = f.handles[in.Fh].Abandon
	}
	delete(f.handles, in.Fh)
	delete(f.killed, in.Fh)
	f.mu.Unlock()
	_ = end(context.Background()) // the node logs what is lost
}
