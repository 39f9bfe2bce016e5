package mount

import (
	"context"
	"io"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/internal/files/node"
	"strake/internal/fusemount"
)

func (f *fileSystem) handle(number uint64) *handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.handles[number]
}

// withContent serves a request that reads or changes the content of an open file.
func (f *fileSystem) withContent(in *fuse.InHeader, number uint64, serve func(context.Context, *handle) error) fuse.Status {
	h := f.handle(number)
	return f.requests.Run(in, func(ctx context.Context) error {
		if err := f.ready(ctx, h); err != nil {
			return err
		}
		return serve(ctx, h)
	})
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
	status := f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) (err error) {
		f.inodes.noteRead(h, pageRead{byteRange{in.Offset, in.Offset + uint64(in.Size)}, in.Unique})
		a, generation := h.Attr()
		read := f.requests.Read
		if generation == 0 || in.Flags&(syscall.O_DIRECT|syscall.O_ACCMODE) != 0 {
			read = f.requests.ReadThrough
		}
		result, err = read(ctx, fusemount.File{ID: generation, Size: int64(a.Size), Source: content{h.Handle}}, buf[:in.Size], int64(in.Offset))
		return err
	})
	if status != fuse.OK {
		return nil, status // go-fuse ignores the status if there is a result
	}
	return result, fuse.OK
}

func (f *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.WriteFlags&fuse.WRITE_CACHE != 0 {
		f.writeBack(f.handle(in.Fh), data, in.Offset)
		return uint32(len(data)), fuse.OK
	}
	var n int
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		n, err = f.write(ctx, f.handle(in.Fh), in, data)
		return err
	})
	if status != fuse.OK && n > 0 && n < len(data) { // the kernel must learn how far the file has grown
		status = fuse.OK
	}
	return uint32(n), status
}

func (f *fileSystem) write(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (int, error) {
	writtenBack := f.inodes.used(h)
	if err := await(ctx, writtenBack); err != nil {
		return 0, err
	}
	if in.Flags&syscall.O_DIRECT != 0 {
		return writeDirect(ctx, h, in, data)
	}
	n, misplaced, err := writeBuffered(ctx, h, in, data)
	switch {
	case err != nil:
		return n, err
	case misplaced: // The kernel has the data in the wrong pages, one of which it locks until the reply.
		go f.server.InodeNotify(in.NodeId, 0, 0)
		return n, nil
	}
	return n, f.finishWrite(ctx, h, in, data, writtenBack)
}

// writeDirect uses the offset even for an append, because the pieces of a direct write may come in any order.
func writeDirect(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (int, error) {
	n, err := h.WriteAt(ctx, data, in.Offset)
	if err == nil && in.Flags&syscall.O_DSYNC != 0 { // No fsync follows an asynchronous write.
		err = h.Sync(ctx)
	}
	return n, err
}

// writeBuffered appends at the end that the node knows, so that an append overwrites nothing even if the kernel's size is
// wrong. That happens when the program that holds the mount also writes the file through the Go API, and misplaced reports it.
func writeBuffered(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (n int, misplaced bool, err error) {
	if in.Flags&syscall.O_APPEND == 0 {
		n, err = h.WriteAt(ctx, data, in.Offset)
		return n, false, err
	}
	n, err = h.Append(ctx, data)
	a, _ := h.Attr()
	return n, a.Size != in.Offset+uint64(n), err
}

// Fallocate only extends a file. No space can be reserved, because every write takes new blocks.
func (f *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.ENOTSUP
	}
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error {
		if a, _ := h.Attr(); in.Mode == 0 && a.Size < in.Offset+in.Length {
			return h.Truncate(ctx, in.Offset+in.Length)
		}
		return nil
	})
}

func (f *fileSystem) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if !f.handle(in.Fh).Writable() { // kernels before 5.16 ignore FOPEN_NOFLUSH
		return fuse.OK
	}
	if f.fs.Cache() {
		killed := fusemount.Killed(in.Pid)
		f.mu.Lock()
		f.killed[in.Fh] = killed
		f.mu.Unlock()
		if killed {
			return fuse.OK
		}
	}
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error { return h.Flush(ctx) })
}

func (f *fileSystem) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error { return h.Sync(ctx) })
}

// Release commits what a shared map wrote after the last close. No program waits for it, so only the node's log
// reports a loss.
func (f *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	f.mu.Lock()
	h, killed := f.handles[in.Fh], f.killed[in.Fh]
	delete(f.handles, in.Fh)
	delete(f.killed, in.Fh)
	f.mu.Unlock()

	ctx := context.Background()
	_ = f.ready(ctx, h) // it fails only with its context
	exclusive := h.Exclusive()
	if killed {
		_ = h.Abandon(ctx)
	} else {
		_ = h.Close(ctx)
	}
	if h.Writable() {
		f.inodes.closed(h, exclusive)
	}
}
