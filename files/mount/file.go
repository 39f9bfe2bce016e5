package mount

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/paths"
	"strake/internal/call"
)

func (f *fileSystem) handle(number uint64) *handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.handles[number]
}

// allHandles returns the files that the kernel has open, in the order of their opens.
func (f *fileSystem) allHandles() []*handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.SortedFunc(maps.Values(f.handles), func(a, b *handle) int { return cmp.Compare(a.number, b.number) })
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
type content struct {
	paths.PrefetchSource
	// intoPages says that the kernel keeps what is read.
	intoPages bool
}

func (c content) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	if c.intoPages {
		return c.Handle.ReadPages(ctx, p, uint64(offset))
	}
	return c.PrefetchSource.ReadAt(ctx, p, offset)
}

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (result fuse.ReadResult, _ fuse.Status) {
	status := f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) (err error) {
		defer f.refreshSoon(h)
		source := content{paths.PrefetchSource{Handle: h.Handle}, in.ReadFlags&fuse.READ_LOCKOWNER == 0} // only direct reads have an owner
		if source.intoPages {
			f.inodes.with(h.inode, func(c *coherence.Inode) { c.Read(requestOf(&in.InHeader, in.Offset, in.Size)) })
		}
		a, generation := h.Attr()
		tracked, _, _ := h.CachedPages()
		read := f.requests.Read
		isStale := generation == 0
		directOrWritable := in.Flags&(syscall.O_DIRECT|syscall.O_ACCMODE) != 0
		if isStale || tracked || directOrWritable {
			read = f.requests.ReadThrough
		}
		result, err = read(ctx, fusemount.File{ID: generation, Size: int64(a.Size), Source: source}, buf[:in.Size], int64(in.Offset))
		call.End(ctx, int(in.Size), err)
		return err
	})
	if status != fuse.OK {
		return nil, status // go-fuse ignores the status if there is a result
	}
	return result, fuse.OK
}

func (f *fileSystem) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if f.prober.Intercept(in.Pid, in.Fh) {
		return fuse.OK
	}
	return cmp.Or(f.flushContent(in), f.flushLocks(in))
}

func (f *fileSystem) flushContent(in *fuse.FlushIn) fuse.Status {
	if !f.handle(in.Fh).Writable() {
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
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error {
		defer f.recordFile(h.inode)
		return h.Flush(ctx)
	})
}

func (f *fileSystem) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.withContent(&in.InHeader, in.Fh, func(ctx context.Context, h *handle) error {
		defer f.recordFile(h.inode)
		return h.Sync(ctx)
	})
}

// Release commits what a shared mapping wrote after the last close. No program waits for it, so
// only the node's log reports a loss.
func (f *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	h := f.handle(in.Fh)
	if h != nil && !h.kept { // Otherwise an earlier process has served this request, and crashed before its reply.
		f.releaseNumber(in.Fh)
	}
}

// releaseNumber unregisters the handle with the given number, and releases it.
func (f *fileSystem) releaseNumber(number uint64) {
	f.mu.Lock()
	h, killed := f.handles[number], f.killed[number]
	delete(f.handles, number)
	delete(f.killed, number)
	f.mu.Unlock()
	f.release(h, killed)
}

// release closes a handle that the kernel no longer holds, or never received.
func (f *fileSystem) release(h *handle, killed bool) {
	ctx := context.Background()
	h.clearLockHolders()
	_ = h.MayClose(ctx, true) // these fail only if their context ends
	_ = f.ready(ctx, h)
	if h.sharedMemory.Load() {
		f.commitProtected(ctx, h)
	}
	exclusive := h.Exclusive()
	if killed {
		_ = h.Abandon(ctx)
	} else {
		_ = h.Close(ctx)
	}
	f.inodes.closed(h, exclusive)
	f.recordClose(h)
}
