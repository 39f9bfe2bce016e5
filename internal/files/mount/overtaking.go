package mount

import (
	"bytes"
	"context"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/task"
)

// A read can overtake a write (K8). The kernel copies a write into its pages and unlocks them before the mount has it. If it
// then drops one of those pages and reads it again, the mount may answer with the old bytes. The page would hide the write
// from mappings, and undo it if a mapping changed another part of the page. So before a write returns, the mount has the kernel drop
// those of its pages that were read since the write before it.

const (
	// The kernel cannot drop a page that the write itself keeps locked, so the mount bounds its wait. unlockedWait is for the
	// pages that are known to be unlocked, and only guards against a deadlock. doubtfulWait is for the others.
	unlockedWait = time.Second
	doubtfulWait = 5 * time.Millisecond
	// overtakenWait guards against a deadlock while a page may lack a write. It is far longer than any delay of a busy machine.
	overtakenWait = 30 * time.Second
	// unlocksPagesSince is the version of FUSE from which a write is known to keep only its last page locked, and only if it
	// writes a part of that. Older kernels may keep all.
	unlocksPagesSince = 34
	// maxPageReads bounds the reads that are remembered one by one.
	maxPageReads = 64
	// maxRewrites bounds how often a write is repeated because a mapping keeps changing its pages.
	maxRewrites = 3
)

// byteRange is a part of a file. It is empty unless from is below to.
type byteRange struct{ from, to uint64 }

func (r byteRange) empty() bool { return r.from >= r.to }

func (r byteRange) within(other byteRange) byteRange {
	return byteRange{max(r.from, other.from), min(r.to, other.to)}
}

// spanning returns the smallest range that holds both.
func (r byteRange) spanning(other byteRange) byteRange {
	switch {
	case r.empty():
		return other
	case other.empty():
		return r
	}
	return byteRange{min(r.from, other.from), max(r.to, other.to)}
}

// pageRead is a request by which the kernel may have filled pages.
type pageRead struct {
	byteRange
	unique uint64 // The kernel numbers its requests in the order in which it sends them.
}

// noteRead must precede the reading of the data.
func (c *inodes) noteRead(h *handle, read pageRead) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := h.inode
	in.fills++
	if len(in.writers) == 0 { // A write that it could overtake has an open descriptor.
		return
	}
	if len(in.reads) == maxPageReads {
		var all pageRead // With the number 0, it counts as older than any write.
		for _, r := range in.reads {
			all.byteRange = all.spanning(r.byteRange)
		}
		in.reads = append(in.reads[:0], all)
	}
	in.reads = append(in.reads, read)
}

// takeReads returns the reads of a file since its last call. The kernel sends one write of a file at a time.
func (c *inodes) takeReads(h *handle) []pageRead {
	c.mu.Lock()
	defer c.mu.Unlock()
	reads := h.inode.reads
	h.inode.reads = nil
	return reads
}

// finishWrite makes sure that the kernel's pages have a write that the node has just taken. writtenBack is what the write
// has waited for. If an old page is written back on its way out, that undoes the write, which is then repeated.
func (f *fileSystem) finishWrite(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte, writtenBack <-chan struct{}) error {
	for range maxRewrites {
		overtaken := f.dropOvertakenPages(ctx, h, in, data)
		latest := f.inodes.used(h)
		if !overtaken || latest == writtenBack {
			return nil
		}
		writtenBack = latest
		if err := f.await(ctx, writtenBack); err != nil {
			return err
		}
		if _, err := h.WriteAt(ctx, data, in.Offset); err != nil {
			return err
		}
	}
	f.waits.expire(undoneWrite, in.NodeId)
	return nil
}

// dropOvertakenPages reports whether any read may have overtaken the write.
func (f *fileSystem) dropOvertakenPages(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) bool {
	reads := f.inodes.takeReads(h)
	if len(reads) == 0 {
		return false
	}
	written := byteRange{in.Offset, in.Offset + uint64(in.Size)}
	lockedFrom := f.firstLocked(written)
	var unlocked, doubtful byteRange
	for _, read := range reads {
		both := read.within(written)
		if read.unique > in.Unique { // It has locked its pages while the write was in flight.
			unlocked = unlocked.spanning(both)
			continue
		}
		unlocked = unlocked.spanning(both.within(byteRange{written.from, lockedFrom}))
		doubtful = doubtful.spanning(both.within(byteRange{lockedFrom, written.to}))
	}
	f.dropPages(ctx, in.NodeId, unlocked, overtakenWait, undoneWrite)
	if !doubtful.empty() {
		f.dropDoubtfulPages(ctx, in.NodeId, doubtful, data[doubtful.from-in.Offset:doubtful.to-in.Offset])
	}
	overtaken := !unlocked.empty() || !doubtful.empty()
	if overtaken {
		f.kernel.AwaitWriteBacks(in.NodeId) // K13
	}
	return overtaken
}

// dropDoubtfulPages has the kernel drop pages that a write may keep locked. A locked page goes only after the write's reply, but it has
// the written bytes. So the wait ends when the pages are gone, or are seen to have those.
func (f *fileSystem) dropDoubtfulPages(ctx context.Context, id uint64, r byteRange, written []byte) {
	ctx, cancel := f.rt.WithTimeout(ctx, overtakenWait)
	defer cancel()
	dropped := f.startNotifying(func() { f.kernel.Invalidate(id, int64(r.from), int64(r.to-r.from)) })
	for ctx.Err() == nil {
		if task.WaitFor(ctx, f.rt, dropped, doubtfulWait) || f.pagesAgree(id, r.from, written) {
			return
		}
	}
	f.waits.expire(undoneWrite, id)
}

// pagesAgree reports whether the kernel has some bytes at an offset, in all pages that it holds there. It also reports that
// if it cannot find out, because the mount is pausing or has ended.
func (f *fileSystem) pagesAgree(id, offset uint64, want []byte) bool {
	pageSize := uint64(f.fs.PageSize())
	for len(want) > 0 {
		length := min(uint64(len(want)), pageSize-offset%pageSize)
		held, _ := f.kernel.Retrieve(id, offset, uint32(length))
		if !bytes.HasPrefix(want, held) {
			return false
		}
		offset, want = offset+length, want[length:]
	}
	return true
}

// firstLocked returns the offset from which the kernel may keep the pages of a write locked until its reply.
func (f *fileSystem) firstLocked(written byteRange) uint64 {
	if f.kernel.Minor() < unlocksPagesSince {
		return written.from
	}
	pageSize := uint64(f.fs.PageSize())
	lastPage := (written.to - 1) / pageSize * pageSize
	if written.from <= lastPage && written.to == lastPage+pageSize {
		return written.to
	}
	return max(written.from, lastPage)
}

// dropPages has the kernel drop the pages of a range, and waits for that for some time.
func (f *fileSystem) dropPages(ctx context.Context, id uint64, r byteRange, wait time.Duration, effect expiry) {
	if r.empty() {
		return
	}
	dropped := f.startNotifying(func() { f.kernel.Invalidate(id, int64(r.from), int64(r.to-r.from)) })
	f.waits.await(ctx, dropped, wait, effect, id)
}
