package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/files/coherence"
	"strake/files/node/attrs"
)

// write is a program's write, or a piece of one.
type write struct {
	f *fileSystem
	h *handle
	coherence.Request
	id    uint64 // the node ID
	flags uint32 // the descriptor's current flags
	data  []byte // valid only until the reply
}

func requestOf(in *fuse.InHeader, offset uint64, size uint32) coherence.Request {
	return coherence.Request{Range: coherence.Span(offset, int(size)), Unique: in.Unique, Thread: in.Pid}
}

func (f *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h := f.handle(in.Fh)
	if in.WriteFlags&fuse.WRITE_CACHE != 0 {
		f.writeBack(h, data, in.Offset)
		return uint32(len(data)), fuse.OK
	}
	w := write{f, h, requestOf(&in.InHeader, in.Offset, in.Size), in.NodeId, in.Flags, data}
	// The size is recorded first, so that a stat does not take this write for another node's and
	// wait for a refresh.
	var formerSize uint64
	f.inodes.with(h.inode, func(c *coherence.Inode) { formerSize = c.Extended(w.To) })
	var n int
	status := f.requests.Run(&in.InHeader, func(ctx context.Context) (err error) {
		route := f.policy.RouteOf(h.descriptor(), in.Flags&syscall.O_APPEND != 0, in.Flags&syscall.O_DIRECT != 0)
		if route == coherence.CachedWrite || route == coherence.CachedAppend {
			n, err = w.serveCached(ctx, route)
		} else {
			n, err = w.serveDirect(ctx, route, in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0)
		}
		// The kernel's cached mode may lack a set-user-ID or set-group-ID bit that another node has set
		// (cached-attributes in package coherence).
		if err == nil && in.Uid != 0 {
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
		f.inodes.with(h.inode, func(c *coherence.Inode) { c.ExtendedOnlyTo(formerSize) })
	case n < len(data):
		f.inodes.with(h.inode, func(c *coherence.Inode) { c.ExtendedOnlyTo(max(formerSize, in.Offset+uint64(n))) })
	}
	return uint32(n), status
}

func (w write) serveCached(ctx context.Context, route coherence.Route) (int, error) {
	if route == coherence.CachedAppend {
		w.h.ExpectAppend(w.data, w.From)
	} else {
		done := w.h.ExpectWrite(w.From, len(w.data))
		defer done()
	}
	w.f.inodes.with(w.h.inode, func(c *coherence.Inode) { c.Copied(w.Range) })
	if err := w.f.ready(ctx, w.h); err != nil {
		return 0, err
	}
	if route == coherence.CachedAppend {
		return w.appendCached(ctx)
	}
	return w.overwrite(ctx, true)
}

func (w write) serveDirect(ctx context.Context, route coherence.Route, dropsPrivileges bool) (n int, err error) {
	f, h := w.f, w.h
	if route == coherence.UncachedWrite { // Earlier stores through mappings must be applied first.
		if err := f.dropPages(ctx, w.id, w.Range); err != nil {
			return 0, err
		}
	}
	if err := f.ready(ctx, h); err != nil {
		return 0, err
	}
	if dropsPrivileges { // The kernel sends a separate request for this only before a buffered write.
		if err := f.dropPrivileges(ctx, h); err != nil {
			return 0, err
		}
	}
	switch route {
	case coherence.UncachedAppend:
		n, err = w.appendUncached(ctx)
	case coherence.UncachedWrite:
		n, err = w.overwrite(ctx, false)
	default:
		n, err = h.WriteAt(ctx, w.data, w.From)
	}
	if err == nil && w.flags&syscall.O_DSYNC != 0 { // No fsync follows.
		err = h.Sync(ctx)
	}
	return n, err
}

// overwrite writes at the kernel's offset.
func (w write) overwrite(ctx context.Context, cached bool) (n int, err error) {
	err = w.apply(ctx, cached, func() (_ uint64, err error) {
		n, err = w.h.WriteAt(ctx, w.data, w.From)
		return w.From, err
	})
	return n, err
}

func (f *fileSystem) dropPrivileges(ctx context.Context, h *handle) error {
	a, _ := h.Attr()
	if attrs.Unprivileged(a.Mode) == a.Mode {
		return nil
	}
	defer f.invalidateAttributes(a.Inode)
	return h.DropPrivileges(ctx)
}

// Fallocate checks that the range would fit now, and extends the file.
// No space can be reserved, because every write takes new blocks.
func (f *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.ENOTSUP
	}
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error {
		if err := h.CheckRoom(ctx, in.Offset, in.Length); err != nil || in.Mode != 0 {
			return err
		}
		defer f.recordFile(h.inode)
		size := in.Offset + in.Length
		if err := h.Extend(ctx, size); err != nil {
			return err
		}
		f.inodes.with(h.inode, func(c *coherence.Inode) { c.Extended(size) })
		return nil
	})
}
