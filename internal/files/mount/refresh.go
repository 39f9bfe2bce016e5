package mount

import (
	"context"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/files"
)

// A refresh makes the kernel show what other nodes have written to a file that stays open: it has the kernel write back and
// drop all pages, and then raises its size. Attributes alone would not do, because the kernel discards them while the node's own
// programs write (K2).

// raiseWait bounds the wait for the kernel to raise a size. It does that first, and may then wait for a page (K9).
const raiseWait = 50 * time.Millisecond

// refreshes is the part of an inode that tracks its refreshes. It is guarded by inodes.mu.
type refreshes struct {
	refreshedAt uint64        // the value of inode.changes when the last one began
	refreshed   chan struct{} // closed when all so far are over; may be nil
	queued      bool          // the last one has yet to begin
	scheduled   bool          // a timer will look whether one is needed

	// fills counts the requests after which the kernel may have had more pages, and droppedFills those before its last full drop.
	fills, droppedFills uint64

	raised chan struct{} // closed when the last raise of the size is over; may be nil
}

// catchUp waits until the kernel shows the newest version of which the node has heard.
func (f *fileSystem) catchUp(ctx context.Context, h *handle) error {
	if err := h.CatchUp(ctx); err != nil {
		return err
	}
	a, _ := h.Attr()
	c, in := f.inodes, h.inode
	c.mu.Lock()
	c.observe(in, a)
	if in.refreshedAt != in.changes {
		f.startRefresh(in)
	}
	refreshed := in.refreshed
	c.mu.Unlock()
	return f.await(ctx, refreshed)
}

// writeBackMappings waits until the mount has what mappings have stored in a file. Only dropping the pages makes the kernel send that.
func (f *fileSystem) writeBackMappings(ctx context.Context, h *handle) error {
	if tracked, _, _ := h.CachedPages(); tracked && f.inodes.mayHavePages(h) {
		if err := f.await(ctx, f.refresh(h)); err != nil {
			return err
		}
	}
	return f.ready(ctx, h)
}

// refresh starts a refresh, and returns a channel that is closed after it.
func (f *fileSystem) refresh(h *handle) <-chan struct{} {
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	f.startRefresh(h.inode)
	return h.inode.refreshed
}

// refreshSoon has a file that is open for writing refreshed within settleTime, if it has changed behind the kernel.
func (f *fileSystem) refreshSoon(h *handle) {
	if !f.fs.UsesLeases() {
		return
	}
	c, in := f.inodes, h.inode
	c.mu.Lock()
	defer c.mu.Unlock()
	if in.scheduled || !c.needsRefresh(in) {
		return
	}
	in.scheduled = true
	f.rt.Go(func() {
		_ = f.rt.Sleep(context.Background(), settleTime) // It fails only with its context.
		c.mu.Lock()
		defer c.mu.Unlock()
		in.scheduled = false
		if c.needsRefresh(in) {
			f.background.unlessStopped(func() { f.startRefresh(in) })
		}
	})
}

// refreshWrittenFiles makes up for the refreshes that did not happen while no process served the mount.
func (f *fileSystem) refreshWrittenFiles() {
	for _, h := range f.allHandles() {
		f.refreshSoon(h)
	}
}

func (c *inodes) needsRefresh(in *inode) bool {
	if len(in.writers) == 0 {
		return false
	}
	c.noteHiddenChanges(in)
	_, outdated, _ := in.writers[0].CachedPages()
	return outdated || in.refreshedAt != in.changes
}

// startRefresh queues a refresh, unless one has yet to begin. The caller holds inodes.mu.
func (f *fileSystem) startRefresh(in *inode) {
	if in.queued {
		return
	}
	earlier, done := in.refreshed, make(chan struct{})
	in.refreshed, in.queued = done, true
	f.background.run(func() {
		_ = f.await(context.Background(), earlier)
		f.runRefresh(in, done)
	})
}

func (f *fileSystem) runRefresh(in *inode, done chan<- struct{}) {
	c := f.inodes
	c.mu.Lock()
	in.queued = false
	if len(in.handles) == 0 { // The next open does all this.
		c.mu.Unlock()
		close(done)
		return
	}
	h, id, changes, fills := in.handles[0], uint64(in.attr.Inode), in.changes, in.fills
	tracked, _, mark := h.CachedPages()
	in.refreshedAt = changes
	c.revoke(in)
	c.mu.Unlock()

	f.kernel.Invalidate(id, 0, 0)
	f.raiseSize(in)
	if tracked {
		f.kernel.AwaitWriteBacks(id) // K13
	}

	c.mu.Lock()
	in.pagesAt = max(in.pagesAt, changes)
	in.droppedFills = fills
	writtenBack := in.writtenBack
	c.mu.Unlock()
	close(done)
	_ = f.await(context.Background(), writtenBack) // The node needs to know the old pages until it has merged them.
	h.PagesDropped(mark)
}

// unreadable returns a byte that the kernel cannot read, or nil.
var unreadable = sync.OnceValue(func() []byte {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil
	}
	return page[:1]
})

// raiseSize makes the kernel's size at least the file's. The only means is to store the file's last byte in its pages (K9). A
// real byte could overwrite a newer one from a program, so the mount offers one that cannot be read.
func (f *fileSystem) raiseSize(in *inode) {
	c := f.inodes
	c.mu.Lock()
	if len(in.handles) == 0 {
		c.mu.Unlock()
		return
	}
	a, _ := in.handles[0].Attr()
	if in.attr.Version > a.Version {
		a = in.attr
	}
	raised := make(chan struct{})
	in.raised = raised
	c.mu.Unlock()
	defer close(raised)
	if a.Size > 0 {
		stored := f.startNotifying(func() { f.kernel.Store(uint64(a.Inode), a.Size-1, unreadable()) })
		f.waits.await(context.Background(), stored, raiseWait, staleSize, uint64(a.Inode))
		c.extended(in, a.Size)
	}
}

// startNotifying makes a notification in the background, and returns a channel that is closed after it.
func (f *fileSystem) startNotifying(notify func()) <-chan struct{} {
	done := make(chan struct{})
	f.background.run(func() {
		defer close(done)
		notify()
	})
	return done
}

// awaitRaise must precede the reply to a truncation. A raise that began earlier may have the old size, and must not follow that reply.
func (f *fileSystem) awaitRaise(number files.Inode) {
	c := f.inodes
	c.mu.Lock()
	raised := c.held(number).raised
	c.mu.Unlock()
	_ = f.await(context.Background(), raised) // It takes raiseWait at most.
}

// mayHavePages reports whether the kernel may hold valid pages of a handle's file.
func (c *inodes) mayHavePages(h *handle) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.inode.fills != h.inode.droppedFills
}

// noteFill records a request by which the kernel may get valid pages.
func (c *inodes) noteFill(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.inode.fills++
}
