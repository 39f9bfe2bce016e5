package mount

import (
	"context"

	"strake/files/coherence"
)

// refreshes is the part of an inode that queues each coherence.Refresh, which invalidates the kernel's
// attributes and pages of an open file, and then raises the kernel's file size. It is guarded by inodes.mu.
type refreshes struct {
	refreshed chan struct{} // closed when all refreshes so far have finished; may be nil
	queued    bool          // the last refresh has not begun yet
	scheduled bool          // a timer will check whether a refresh is needed
	raised    chan struct{} // closed when the last raise of the size is over; may be nil
	dropping  int           // counts running refreshes that have not yet reported the dropped pages to the node
	postponed bool          // a timer's check is deferred until dropping reaches 0
}

// catchUp waits until the kernel shows the newest version that the node knows of.
func (f *fileSystem) catchUp(ctx context.Context, h *handle) error {
	if err := h.CatchUp(ctx); err != nil {
		return err
	}
	a, _ := h.Attr()
	c, in := f.inodes, h.inode
	c.mu.Lock()
	c.observe(in, a)
	if in.cache.NeedsRefresh() {
		f.startRefresh(in)
	}
	refreshed := in.refreshed
	c.mu.Unlock()
	return f.await(ctx, refreshed)
}

// writeBackMappings waits until the mount has received all data that was written to a file through
// mappings. Only dropping the pages makes the kernel send that data.
func (f *fileSystem) writeBackMappings(ctx context.Context, h *handle) error {
	tracked, _, _ := h.CachedPages()
	if tracked && f.inodes.mayHavePages(h) && f.policy.Follows(coherence.WriteBackOnUnlock) {
		if err := f.await(ctx, f.refresh(h)); err != nil {
			return err
		}
	}
	return f.ready(ctx, h)
}

// refresh starts a refresh, and returns a channel that is closed when the refresh completes.
func (f *fileSystem) refresh(h *handle) <-chan struct{} {
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	f.startRefresh(h.inode)
	return h.inode.refreshed
}

// refreshSoon schedules a refresh within coherence.SettleTime, if a file is open for writing and has
// changed without the kernel's knowledge.
func (f *fileSystem) refreshSoon(h *handle) {
	if !f.policy.Leases || !f.policy.Follows(coherence.RefreshSoon) {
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
		_ = f.rt.Sleep(context.Background(), coherence.SettleTime) // It fails only if its context ends.
		c.mu.Lock()
		defer c.mu.Unlock()
		in.scheduled = false
		f.background.UnlessStopped(func() { f.refreshIfNeeded(in) })
	})
}

// refreshIfNeeded starts a refresh if one is needed. It postpones that check while another refresh is
// running, because the pages count as outdated until that refresh has finished. A needless refresh would
// begin just as the waiters for the first one resume, and could discard the reply that tells them of a
// truncation (discarded-replies in package coherence). The caller holds inodes.mu.
func (f *fileSystem) refreshIfNeeded(in *inode) {
	in.postponed = in.dropping > 0
	if !in.postponed && f.inodes.needsRefresh(in) {
		f.startRefresh(in)
	}
}

// refreshWrittenFiles makes up for the refreshes that did not happen while no process served the
// mount.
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
	return outdated || in.cache.NeedsRefresh()
}

// startRefresh queues a refresh, unless one is already queued. The caller holds inodes.mu.
func (f *fileSystem) startRefresh(in *inode) {
	if in.queued {
		return
	}
	earlier, done := in.refreshed, make(chan struct{})
	in.refreshed, in.queued = done, true
	f.background.Run(func() {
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
	h, id := in.handles[0], uint64(in.attr.Inode)
	tracked, _, mark := h.CachedPages()
	refresh := in.cache.BeginRefresh()
	in.dropping++
	c.revoke(in)
	c.mu.Unlock()

	f.kernel.Invalidate(id, 0, 0)
	f.raiseSize(in, id)
	if tracked {
		f.drainQueue(id)
	}

	c.mu.Lock()
	in.cache.EndRefresh(refresh)
	writtenBack := in.writtenBack
	c.mu.Unlock()
	close(done)
	_ = f.await(context.Background(), writtenBack) // The node needs to know the old pages until it has merged them.
	h.PagesDropped(mark, f.kernel.Minor() < writesBackInPlaceSince)

	c.mu.Lock()
	in.dropping--
	if in.postponed {
		f.refreshIfNeeded(in)
	}
	c.mu.Unlock()
	f.recordFile(in)
}

// mayHavePages reports whether the kernel may hold valid pages of a handle's file.
func (c *inodes) mayHavePages(h *handle) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.inode.cache.MayHavePages()
}
