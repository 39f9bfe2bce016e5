package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/internal/files/node"
)

func (f *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h := f.handle(in.Fh)
	if in.WriteFlags&fuse.WRITE_CACHE != 0 {
		f.writeBack(h, data, in.Offset)
		return uint32(len(data)), fuse.OK
	}
	// The size is recorded first, so that a stat does not take this write for another node's and wait for a refresh.
	formerSize := f.inodes.extended(h.inode, in.Offset+uint64(len(data)))
	var n int
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		if in.Flags&syscall.O_DIRECT != 0 || h.direct {
			n, err = f.writeDirect(ctx, h, in, data)
		} else {
			n, err = f.writeBuffered(ctx, h, in, data)
		}
		if err == nil && in.Uid != 0 { // The kernel may have missed a bit that another node has set (K1).
			err = f.dropPrivileges(ctx, h)
		}
		return err
	})
	f.refreshSoon(h)
	f.recordFile(h.inode)
	if status != fuse.OK && n > 0 && n < len(data) { // the kernel must learn how far the file has grown
		status = fuse.OK
	}
	switch {
	case status != fuse.OK:
		f.inodes.extendedOnlyTo(h.inode, formerSize)
	case n < len(data):
		f.inodes.extendedOnlyTo(h.inode, max(formerSize, in.Offset+uint64(n)))
	}
	return uint32(n), status
}

func (f *fileSystem) writeBuffered(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (int, error) {
	appends := in.Flags&syscall.O_APPEND != 0
	if appends {
		h.ExpectAppend(data, in.Offset)
	}
	if len(data) >= f.fs.PageSize() { // A part of a page does not make it valid.
		f.inodes.noteFill(h)
	}
	writtenBack := f.inodes.used(h)
	if err := f.await(ctx, writtenBack); err != nil {
		return 0, err
	}
	if appends {
		return f.appendBuffered(ctx, h, in, data, writtenBack)
	}
	n, err := h.WriteAt(ctx, data, in.Offset)
	if err != nil {
		return n, err
	}
	return n, f.finishWrite(ctx, h, in, data, writtenBack)
}

func (f *fileSystem) writeDirect(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (n int, err error) {
	if err := f.ready(ctx, h); err != nil {
		return 0, err
	}
	if in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 { // Only for a buffered write does the kernel ask for that separately.
		if err := f.dropPrivileges(ctx, h); err != nil {
			return 0, err
		}
	}
	switch {
	case in.Flags&syscall.O_APPEND != 0 && f.fs.UsesLeases():
		n, err = f.appendDirect(ctx, h, in, data)
	case h.direct:
		n, err = f.writePastPages(ctx, h, in, data)
	default: // The kernel sees to its pages. Its size is exact (M4), so the offset is right for the pieces of an append too.
		n, err = h.WriteAt(ctx, data, in.Offset)
	}
	if err == nil && in.Flags&syscall.O_DSYNC != 0 { // No fsync follows.
		err = h.Sync(ctx)
	}
	return n, err
}

// writePastPages serves a descriptor with direct I/O that does not append.
func (f *fileSystem) writePastPages(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (int, error) {
	written := byteRange{in.Offset, in.Offset + uint64(len(data))}
	f.dropPages(ctx, in.NodeId, written, unlockedWait, stalePages)
	if err := f.ready(ctx, h); err != nil {
		return 0, err
	}
	defer f.dropPages(ctx, in.NodeId, written, unlockedWait, stalePages)
	return h.WriteAt(ctx, data, in.Offset)
}

func (f *fileSystem) dropPrivileges(ctx context.Context, h *handle) error {
	a, _ := h.Attr()
	if node.Unprivileged(a.Mode) == a.Mode {
		return nil
	}
	defer f.invalidateAttributes(a.Inode)
	return h.DropPrivileges(ctx)
}

// Fallocate only extends a file. No space can be reserved, because every write takes new blocks.
func (f *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.ENOTSUP
	}
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error {
		if in.Mode != 0 {
			return nil
		}
		defer f.recordFile(h.inode)
		size := in.Offset + in.Length
		if err := h.Extend(ctx, size); err != nil {
			return err
		}
		f.inodes.extended(h.inode, size)
		return nil
	})
}
