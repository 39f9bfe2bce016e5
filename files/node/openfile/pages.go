package openfile

import (
	"context"
	"slices"
	"time"

	"strake/files"
	"strake/files/node/blockmap"
	"strake/files/pagemerge"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// This file connects a file to the pagemerge.Tracker of its pages in the kernel's page cache. The kernel
// writes a page of a shared mapping back as a whole, so the node must merge the program's stores with what
// other nodes have written to that page.

// After the name server has confirmed a file's version, the node fills cached pages without asking again
// for a while. That period is a tenth of the time for which the file has been seen unchanged, clamped to
// these bounds. As a result, a program rarely overwrites, through a mapping, another node's bytes that it
// has not seen.
const minTrust, maxTrust = 2 * time.Millisecond, time.Second

// writeLag is how long a conflicting write-back waits for a write request that may be the source of the
// conflicting bytes.
const writeLag = 2 * time.Second

// cachedPages is what a file knows of the kernel's pages. It is guarded by Table.mu.
type cachedPages struct {
	pagemerge.Tracker
	// bypassed says that the node has made an append that bypassed the cached pages.
	bypassed bool
	// loadedAt is when the node got the file's version, and confirmedAt when it last learned that
	// there was no newer one.
	loadedAt, confirmedAt time.Time
	// writeArrived gets a signal at an ExpectWrite. It may be nil.
	writeArrived chan struct{}
}

// TrackPages must be called before WriteBack is used with the handle. From then on, all cached
// pages of the file's blocks must come from ReadPages or from writes.
func (h *Handle) TrackPages() {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	h.tracks = true
	h.f.pages.Track(h.f.table.PageSize)
}

// CachedPages reports whether any handle tracks the file's cached pages, and whether some of those
// may differ from the file. mark is the value to pass to PagesDropped.
func (h *Handle) CachedPages() (tracked, outdated bool, mark uint64) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	c := &h.f.pages
	return c.Tracked(), c.Outdated(), c.Mark()
}

// PagesDropped says that the caller has dropped all pages that it had when CachedPages returned a
// mark. lateWriteBacks says that their write-backs can still arrive.
func (h *Handle) PagesDropped(mark uint64, lateWriteBacks bool) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	h.f.pages.Dropped(mark, lateWriteBacks)
}

// TailDropped is like PagesDropped, but only for the page that was the file's last when the file had the
// given size. The caller must have received its write-back, if there is one.
func (h *Handle) TailDropped(mark, size uint64) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	h.f.pages.TailDropped(mark, size)
}

// needsRevalidation reports whether a new cached page must wait for the name server's version of the file.
// It must if a mapping may change the cached page, and another node may have written the file
// unnoticed: the kernel asks for nothing before a page fault. Programs that take locks get the new version
// when a lock is granted.
func (f *file) needsRevalidation() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	c := &f.pages
	holdsAdvisoryLock := f.locks != nil && len(f.locks.Held) > 0
	needsNoFetch := f.locked() || f.changed || f.removed() || holdsAdvisoryLock
	if !c.Tracked() || needsNoFetch {
		return false
	}
	trust := min(max(c.confirmedAt.Sub(c.loadedAt)/10, minTrust), maxTrust)
	return f.table.RT.Now().Sub(c.confirmedAt) > trust
}

// ExpectAppend says that the caller has put the bytes of an append into its cached pages, at the offset
// that it believes to be the end of the file.
func (h *Handle) ExpectAppend(p []byte, off uint64) {
	f := h.f
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if certain := f.exclusive() && f.attr.Size == off; !certain {
		f.pages.Copied(p, off)
	}
}

// ExpectWrite says that the caller has put a write of n bytes into its cached pages, so a write-back may
// deliver those bytes before the write does. There is one such write at a time, and the caller must call
// done after it.
func (h *Handle) ExpectWrite(off uint64, n int) (done func()) {
	h.f.setWriting(off, off+uint64(n))
	return func() { h.f.setWriting(0, 0) }
}

func (f *file) setWriting(from, to uint64) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.pages.SetWriting(from, to)
	if from < to {
		task.Notify(f.pages.writeArrived)
	}
}

// replaced records that the file is about to change from the given version, which has the extents old, to a
// version with the extents next.
func (c *cachedPages) replaced(version files.Clock, old, next blockmap.Map) {
	if !c.Tracked() {
		return
	}
	var changed pagemerge.Extents
	for _, e := range old.ChangedIn(next) {
		changed = append(changed, pagemerge.Extent{Block: e.Block, Count: e.Count, Volume: e.Volume, Address: e.Address})
	}
	c.Replaced(version, changed)
}

// distrustPages invalidates all pages that the kernel has now: a write-back of any of them fails as a lost
// write. It also makes the mount drop the pages. A program that has stored nothing in them loses nothing.
// The caller holds mu.
func (f *file) distrustPages() {
	f.pages.Distrust()
	f.reloads++
}

// mayBeCut records that the kernel believes the file to end at the offset end, and may have zeroed the
// rest of its cached page there.
func (f *file) mayBeCut(end uint64) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.reloads > 0 || f.pages.bypassed { // Otherwise the caller knows the size.
		f.pages.MayBeCut(end, f.attr.Size)
	}
}

// WriteBack writes the bytes that a mapping has changed in the cached pages of some blocks. It
// never extends the file. If p ends within a page, the caller may have zeroed the rest of that page.
// No program could learn of a refusal, so the blocks are an overdraft if they do not fit.
//
// What looks like a conflicting store may be a write that the kernel has yet to send. So a conflict
// waits for ExpectWrite, and the caller must already have answered the kernel.
func (h *Handle) WriteBack(ctx context.Context, p []byte, off uint64) error {
	arrived := make(chan struct{}, 1)
	h.f.table.mu.Lock()
	h.f.pages.writeArrived = arrived
	if h.failedAlone { // The pages may also have the stores of those other handles' programs.
		h.failedAlone = false
		h.f.fail(h.f.lastLoss)
	}
	h.f.table.mu.Unlock()
	err := h.tryWriteBack(ctx, p, off)
	if errs.KindOf(err) == errs.Conflict && h.Err() == nil && task.WaitFor(ctx, h.f.table.RT, arrived, writeLag) {
		return h.tryWriteBack(ctx, p, off)
	}
	return err
}

func (h *Handle) tryWriteBack(ctx context.Context, p []byte, off uint64) error {
	f := h.f
	return h.change(ctx, 0, func() error {
		defer f.mayBeCut(off + uint64(len(p)))
		f.table.mu.Lock()
		untilEnd := f.attr.Size - min(f.attr.Size, off)
		p = p[:min(uint64(len(p)), untilEnd)]
		differ := f.pages.Differs(off, len(p))
		f.table.mu.Unlock()
		f.overdraw(off, off+uint64(len(p)))
		if differ {
			return f.merge(ctx, p, off)
		}
		_, err := f.accept(ctx, p, off, nil)
		return err
	})
}

// merge is WriteBack for cached pages that may differ from the file. The caller holds busy.
func (f *file) merge(ctx context.Context, p []byte, off uint64) error {
	merged := make([]byte, len(p))
	if _, err := f.readChanged(ctx, merged, off, false); err != nil {
		return err
	}
	before := slices.Clone(merged)
	if err := f.readBase(ctx, before, p, off); err != nil {
		return err
	}
	f.table.mu.Lock()
	from, to := f.pages.WritingWithin(off, len(p))
	f.table.mu.Unlock()
	pagemerge.TakeWritten(merged, before, p, from, to)
	at, ok := pagemerge.Merge(merged, before, p)
	if !ok {
		return errs.New(errs.Conflict, "", "a shared mapping has stored at offset %d of inode %d, over another node's value that it had not seen", off+uint64(at), f.inode).
			WithHint("open the file, or take a lock on it, after the other node has written")
	}
	if _, err := f.accept(ctx, merged, off, nil); err != nil {
		return err
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.pages.Merged(p, off)
	return nil
}

// readBase turns p, the file's bytes at an offset, into the bytes that the cached pages were originally
// filled with. current is what the pages hold now.
func (f *file) readBase(ctx context.Context, p, current []byte, off uint64) error {
	f.table.mu.Lock()
	base, known := f.pages.Base(off, len(p))
	f.table.mu.Unlock()
	if !known {
		return errs.New(errs.Conflict, "", "the kernel has written offset %d of inode %d back too late to merge it with other nodes' changes", off, f.inode).
			WithHint("open the file again, and repeat the changes since the last sync")
	}
	var stored blockmap.Map
	for _, old := range base.Old {
		e := blockmap.Extent{Block: old.Block, Count: old.Count, Volume: old.Volume, Address: old.Address}
		from, to := e.Bounds(p, off)
		clear(p[from:to])
		if e.Volume != 0 {
			stored = append(stored, e)
		}
	}
	if err := f.readExtents(ctx, stored, p, off); err != nil {
		return err
	}
	base.Patch(p, current, off)
	return nil
}

// listPageVersions adds the versions that the cached pages need to a heartbeat. The caller holds
// mu.
func (f *file) listPageVersions(beat *filespb.NodeHeartbeat) {
	for _, l := range f.pages.Layers() {
		beat.Open = append(beat.Open, uint64(f.inode), uint64(l.Version))
	}
}
