package node

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
)

// A shared mapping changes the kernel's copy of a page, and the kernel later writes the whole page back. If another node has
// written to that page meanwhile, the cached page's old bytes would undo the write. So the node knows what each cached page held before the mapping
// changed it, and writes back only the bytes that differ from that.
//
// A cached page equals the file's block, except as recorded here. The node need not keep the old bytes: a block is never overwritten
// in place (F1), so it keeps the old extents, and its heartbeats list their version. The caller drops its cached pages soon after
// the file has changed. Their records end a little later, because the last write-back of a cached page can arrive after that.
//
// A store of the value that a cached page already held leaves no trace. So a store over another node's newer bytes may be found only in part.
// The node makes that rare by giving out new cached pages, and fails the write-back where it finds such a store.

const (
	// wordBytes is the size of the aligned values that a merge never puts together from two nodes' stores.
	wordBytes = 8
	// A new cached page is made without asking the name server for a tenth of the time that the file has been seen unchanged, within these bounds.
	minTrust, maxTrust = 2 * time.Millisecond, time.Second
	// lateWriteBack is the least time for which the node keeps the records of cached pages that were dropped. Such a cached page's last
	// write-back may still be on its way.
	lateWriteBack = 10 * time.Second
)

// cachedPages describes the blocks whose cached pages differ from the file. It is guarded by FS.mu.
type cachedPages struct {
	trackers int    // the handles through which cached pages can be changed; without any, nothing is recorded
	last     uint64 // numbers the layers and the patches
	// The records that are numbered up to dropped belong to cached pages that the kernel has dropped. expiring is the value
	// that dropped had at expiringSince. The records up to it are deleted lateWriteBack after that.
	dropped, expiring uint64
	expiringSince     time.Time
	// layers holds what other nodes have replaced, oldest first. A cached page has the oldest layer that covers it.
	layers []layer
	// patches holds, by block, the bytes that went into a cached page on top of its layer, or on top of the file's block.
	patches map[uint64][]patch
	// loadedAt is when the node got the file's version, and confirmedAt when it last heard that there was no newer one.
	loadedAt, confirmedAt time.Time
}

// layer is the part of a version that the next one has replaced. The volume 0 stands for a hole.
type layer struct {
	number  uint64
	version files.Clock
	extents extents
}

type patch struct {
	number uint64
	at     int // within the block
	data   []byte
	// doubtful marks zeros that the caller may or may not have put there. They count wherever its cached page has a zero.
	doubtful bool
}

// PageSize returns the size of the cached pages.
func (fs *FS) PageSize() int { return cmp.Or(fs.cfg.PageSize, os.Getpagesize()) }

// TrackPages must be called before WriteBack is used with the handle. From then on, all cached pages of the file's blocks must come
// from ReadPages or from writes.
func (h *Handle) TrackPages() {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	h.tracks = true
	h.f.pages.trackers++
}

// untrack undoes TrackPages. The caller holds mu.
func (c *cachedPages) untrack() {
	c.trackers--
	if c.trackers == 0 {
		c.layers, c.patches = nil, nil
	}
}

// CachedPages reports whether any handle tracks the file's cached pages, and whether some of those may differ from the file.
// mark is for PagesDropped.
func (h *Handle) CachedPages() (tracked, outdated bool, mark uint64) {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	c := &h.f.pages
	return c.trackers > 0, c.outdated(), c.last
}

// outdated reports whether any cached page that was not dropped may differ from the file.
func (c *cachedPages) outdated() bool {
	if c.last == c.dropped {
		return false
	}
	for _, list := range c.patches {
		if c.isHeld(list) {
			return true
		}
	}
	return len(c.layers) > 0 && c.layers[len(c.layers)-1].number > c.dropped
}

// isHeld reports whether any of a block's patches is of a cached page that was not dropped.
func (c *cachedPages) isHeld(patches []patch) bool {
	return slices.ContainsFunc(patches, func(p patch) bool { return p.number > c.dropped })
}

// PagesDropped says that the caller has dropped all cached pages that it had when CachedPages returned a mark.
func (h *Handle) PagesDropped(mark uint64) {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	c := &h.f.pages
	c.dropped = max(c.dropped, mark)
	c.layers = slices.DeleteFunc(c.layers, func(l layer) bool { return l.number <= mark && len(l.extents) == 0 })
}

// expire forgets the cached pages that were dropped more than lateWriteBack ago. The caller holds mu, and calls it regularly.
func (c *cachedPages) expire(now time.Time) {
	if now.Sub(c.expiringSince) < lateWriteBack {
		return
	}
	mark := c.expiring
	c.expiring, c.expiringSince = c.dropped, now
	c.layers = slices.DeleteFunc(c.layers, func(l layer) bool { return l.number <= mark })
	for block, list := range c.patches {
		c.patches[block] = slices.DeleteFunc(list, func(p patch) bool { return p.number <= mark })
	}
	maps.DeleteFunc(c.patches, func(_ uint64, list []patch) bool { return len(list) == 0 })
}

// isDoubtful reports whether a new cached page must wait for the name server's version of the file. That is so if a mapping may change the cached page,
// and another node may have written the file unnoticed: the kernel asks for nothing before a page fault. Programs that take
// locks get the new version with those.
func (f *file) isDoubtful() bool {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	c := &f.pages
	holdsAdvisoryLock := f.locks != nil && len(f.locks.held) > 0
	needsNoFetch := f.locked || f.changed || f.removed || holdsAdvisoryLock
	if c.trackers == 0 || needsNoFetch {
		return false
	}
	trust := min(max(c.confirmedAt.Sub(c.loadedAt)/10, minTrust), maxTrust)
	return f.fs.cfg.RT.Now().Sub(c.confirmedAt) > trust
}

// ExpectAppend says that the caller has put the bytes of an append into its cached pages, at the offset that it takes for the end.
func (h *Handle) ExpectAppend(p []byte, off uint64) {
	f := h.f
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if certain := f.exclusive() && f.attr.Size == off; !certain && f.pages.trackers > 0 {
		forEachBlock(p, off, f.pages.patch)
	}
}

// forEachBlock visits the parts of some bytes at an offset of the file that lie in each block.
func forEachBlock(p []byte, off uint64, visit func(block uint64, at int, part []byte)) {
	for len(p) > 0 {
		at := int(off % files.BlockSize)
		n := min(len(p), files.BlockSize-at)
		visit(off/files.BlockSize, at, p[:n])
		p, off = p[n:], off+uint64(n)
	}
}

func (c *cachedPages) patch(block uint64, at int, data []byte) {
	if c.patches == nil {
		c.patches = map[uint64][]patch{}
	}
	if len(data) == files.BlockSize {
		c.patches[block] = nil
	}
	c.last++
	c.patches[block] = append(c.patches[block], patch{number: c.last, at: at, data: slices.Clone(data)})
}

func (c *cachedPages) hasLayer(from, to uint64) bool {
	return slices.ContainsFunc(c.layers, func(l layer) bool { return l.covers(from, to) })
}

func (l layer) covers(from, to uint64) bool {
	first, end := l.extents.overlapping(from, to)
	return first < end
}

// heldPageDiffers reports whether a block may have a cached page that differs from the file, and was not dropped.
func (c *cachedPages) heldPageDiffers(block uint64) bool {
	hasLayer := slices.ContainsFunc(c.layers, func(l layer) bool { return l.number > c.dropped && l.covers(block, block+1) })
	return hasLayer || c.isHeld(c.patches[block])
}

// differ reports whether any cached page in a range of blocks may differ from the file, even one that was dropped.
func (c *cachedPages) differ(from, to uint64) bool {
	for block := from; block < to && len(c.patches) > 0; block++ {
		if len(c.patches[block]) > 0 {
			return true
		}
	}
	return c.hasLayer(from, to)
}

// replaced records that the file is about to change from a version with some extents to one with others.
func (c *cachedPages) replaced(version files.Clock, old, next extents) {
	if c.trackers == 0 {
		return
	}
	if changed := old.changedIn(next); len(changed) > 0 {
		c.last++
		c.layers = append(c.layers, layer{c.last, version, changed})
	}
}

// renewed records that the cached pages of a range of blocks equal the file.
func (c *cachedPages) renewed(from, to uint64) {
	for i := range c.layers {
		c.layers[i].extents.replace(from, to, extent{})
	}
	for block := from; block < to && len(c.patches) > 0; block++ {
		delete(c.patches, block)
	}
}

// wrote records bytes that went both into the file and into the cached pages.
func (c *cachedPages) wrote(p []byte, off uint64) {
	if !c.differ(off/files.BlockSize, files.Blocks(off+uint64(len(p)))) {
		return
	}
	forEachBlock(p, off, func(block uint64, at int, part []byte) {
		if len(part) == files.BlockSize {
			c.renewed(block, block+1)
		} else if c.heldPageDiffers(block) {
			c.patch(block, at, part)
		}
	})
}

// truncated records that the file and the cached pages were cut at an offset.
func (c *cachedPages) truncated(size uint64) {
	if at := size % files.BlockSize; at > 0 {
		c.wrote(make([]byte, files.BlockSize-at), size)
	}
}

// missedAppend records that the file has grown from a size, but the cached page of its last block has not.
func (c *cachedPages) missedAppend(size uint64) {
	block, at := size/files.BlockSize, int(size%files.BlockSize)
	if c.trackers == 0 || at == 0 || c.hasLayer(block, block+1) {
		return
	}
	onTop := c.patches[block]
	delete(c.patches, block)
	c.patch(block, at, make([]byte, files.BlockSize-at))
	c.patches[block] = append(c.patches[block], onTop...)
}

// mayBeCut records that the caller takes an offset for the end of the file, and may have zeroed the rest of its cached page there.
func (f *file) mayBeCut(end uint64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	c, block, at := &f.pages, end/files.BlockSize, int(end%files.BlockSize)
	shared := c.trackers > 0 && f.reloads > 0 // Otherwise the caller knows the size.
	if shared && at > 0 && (end < f.attr.Size || c.heldPageDiffers(block)) {
		c.patch(block, at, make([]byte, files.BlockSize-at))
		c.patches[block][len(c.patches[block])-1].doubtful = true
	}
}

// WriteBack writes the bytes that a mapping has changed in the cached pages of some blocks. It never extends the file. If p ends within a
// block, the caller may have zeroed the rest of its cached page.
func (h *Handle) WriteBack(ctx context.Context, p []byte, off uint64) error {
	f := h.f
	return h.change(ctx, 0, func() error {
		defer f.mayBeCut(off + uint64(len(p)))
		f.fs.mu.Lock()
		untilEnd := f.attr.Size - min(f.attr.Size, off)
		p = p[:min(uint64(len(p)), untilEnd)]
		differ := f.pages.differ(off/files.BlockSize, files.Blocks(off+uint64(len(p))))
		f.fs.mu.Unlock()
		if differ {
			return f.merge(ctx, p, off)
		}
		_, err := f.write(ctx, p, off)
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
	for at := 0; at < len(p); at += wordBytes {
		end := min(at+wordBytes, len(p))
		if !mergeWord(merged[at:end], before[at:end], p[at:end]) {
			return errs.New(errs.Conflict, "", "a shared map has stored at offset %d of inode %d, over another node's value that it had not seen", off+uint64(at), f.inode).
				WithHint("open the file, or take a lock on it, after the other node has written")
		}
	}
	if _, err := f.write(ctx, merged, off); err != nil {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	forEachBlock(p, off, func(block uint64, at int, part []byte) {
		if f.pages.heldPageDiffers(block) {
			f.pages.patch(block, at, part)
		}
	})
	return nil
}

// mergeWord puts into a word of the file the bytes in which a cached page differs from what it held before. It fails if the two have
// changed one byte differently, and the file alone another: the mapping may have stored that one too.
func mergeWord(stored, before, copied []byte) (ok bool) {
	var bothChangedAByte, onlyFileChangedAByte bool
	for i := range stored {
		differs := stored[i] != before[i] && stored[i] != copied[i]
		if copied[i] == before[i] {
			onlyFileChangedAByte = onlyFileChangedAByte || differs
		} else {
			bothChangedAByte = bothChangedAByte || differs
			stored[i] = copied[i]
		}
	}
	conflicts := bothChangedAByte && onlyFileChangedAByte
	return !conflicts
}

// readBase turns p, the file's bytes at an offset, into those that their cached pages were given. current is what those hold now.
func (f *file) readBase(ctx context.Context, p, current []byte, off uint64) error {
	from, to := off/files.BlockSize, files.Blocks(off+uint64(len(p)))
	var old extents
	patches := map[uint64][]patch{}
	f.fs.mu.Lock()
	for _, l := range slices.Backward(f.pages.layers) {
		for _, e := range l.extents.within(from, to) {
			old.replace(e.block, e.end(), e)
		}
	}
	for block := from; block < to; block++ {
		patches[block] = slices.Clone(f.pages.patches[block])
	}
	f.fs.mu.Unlock()
	for _, e := range old {
		from, to := e.bounds(p, off)
		clear(p[from:to])
	}
	stored := slices.DeleteFunc(old, func(e extent) bool { return e.volume == 0 })
	if err := f.readExtents(ctx, stored, p, off); err != nil {
		return err
	}
	forEachBlock(p, off, func(block uint64, at int, part []byte) {
		for _, patch := range patches[block] {
			for i := max(at, patch.at); i < min(at+len(part), patch.at+len(patch.data)); i++ {
				if !patch.doubtful || current[i-at] == 0 {
					part[i-at] = patch.data[i-patch.at]
				}
			}
		}
		current = current[len(part):]
	})
	return nil
}

// listPageVersions adds the versions that the cached pages need to a heartbeat. The caller holds mu.
func (f *file) listPageVersions(beat *filespb.NodeHeartbeat) {
	for _, l := range f.pages.layers {
		beat.Open = append(beat.Open, uint64(f.inode), uint64(l.version))
	}
}
