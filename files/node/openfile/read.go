package openfile

import (
	"context"
	"errors"
	"syscall"

	"strake/files"
	"strake/files/node/blockmap"
	"strake/files/node/connection"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// readTries bounds the attempts of a read whose file changes meanwhile.
const readTries = 4

// read returns len(p) bytes, or fewer at the end of the file. If it finds blocks discarded, the file has probably been
// overwritten since the node fetched its extents, and it fetches them again. ReadPages sets intoPages.
func (f *file) read(ctx context.Context, p []byte, off uint64, intoPages bool) (int, error) {
	for try := 1; ; try++ {
		n, generation, err := f.readOnce(ctx, p, off, intoPages)
		if !errors.Is(err, files.ErrHole) {
			return n, err
		}
		if try >= readTries {
			return 0, f.missing(ctx)
		}
		f.markStale(generation)
	}
}

// readOnce also returns the generation that the file had before it was read.
func (f *file) readOnce(ctx context.Context, p []byte, off uint64, intoPages bool) (n int, generation uint64, err error) {
	if err := f.decide(ctx); err != nil {
		return 0, 0, err
	}
	f.table.mu.Lock()
	stale, written := f.stale, f.writers > 0
	f.table.mu.Unlock()
	if stale { // One fetch is enough: a version that appears after it is newer than this read.
		if err := f.fetch(ctx); err != nil {
			return 0, 0, err
		}
	}
	f.table.mu.Lock()
	generation = f.generation
	f.table.mu.Unlock()
	if written {
		n, err = f.readWritten(ctx, p, off, intoPages)
	} else {
		n, err = f.readMapped(ctx, p, off, intoPages)
	}
	return n, generation, err
}

// markStale marks the extents of a generation as stale, so that they are fetched again, unless they have
// been replaced or changed since.
func (f *file) markStale(generation uint64) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.generation == generation && !f.changed {
		f.stale = true
	}
}

// missing returns the error for blocks that are not stored. Only a version that was dropped can have been freed.
func (f *file) missing(ctx context.Context) error {
	var current bool
	_, err := f.table.Conn.Call(ctx, connection.GetAttrRequest(f.inode), func(reply *filespb.Reply) {
		current = files.Clock(reply.Attr.Version) == f.attr.Version && !f.changed
	})
	if err != nil { // It is ESTALE for a file that was removed.
		return err
	}
	if !current {
		return syscall.ESTALE
	}
	return errs.New(errs.Corrupt, "", "inode %d has blocks that are not stored", f.inode).WithHint("run `strake fs check %s`", f.table.Name)
}

// evict makes a cache remove a file that cannot be read. Its users would otherwise find it again and again,
// and never replace it.
func (f *file) evict(ctx context.Context) {
	r := &filespb.Request{Op: &filespb.Request_Evict{Evict: &filespb.Evict{Inode: uint64(f.inode)}}}
	_, _ = f.table.Conn.Call(ctx, r, nil) // The read fails in any case, and the next one tries again.
}

// readWritten reads a file that is open for writing.
func (f *file) readWritten(ctx context.Context, p []byte, off uint64, intoPages bool) (int, error) {
	if err := f.busy.Acquire(ctx); err != nil {
		return 0, err
	}
	defer f.busy.Release()
	return f.readChanged(ctx, p, off, intoPages)
}

// readChanged reads a changed file, after it has written out the buffered bytes that the read needs. The
// caller holds busy.
func (f *file) readChanged(ctx context.Context, p []byte, off uint64, intoPages bool) (int, error) {
	if f.buffer.Overlaps(off, uint64(len(p))) {
		if _, err := f.buffered(ctx, func() error { return f.spill(ctx) }); err != nil {
			return 0, err
		}
	}
	if err := f.settle(ctx); err != nil {
		return 0, err
	}
	n, err := f.readMapped(ctx, p, off, intoPages)
	if f.isInterrupted() {
		f.log.Overlay(p[:n], off)
	}
	return n, err
}

// readMapped reads the extents, and zeros between them. It knows nothing of the buffer, nor of writes in flight.
func (f *file) readMapped(ctx context.Context, p []byte, off uint64, intoPages bool) (int, error) {
	f.table.mu.Lock()
	if intoPages {
		f.pages.Renewed(off/files.BlockSize, files.Blocks(off+uint64(len(p))))
	}
	untilEnd := f.attr.Size - min(f.attr.Size, off)
	p = p[:min(uint64(len(p)), untilEnd)]
	parts := f.extents.Within(off/files.BlockSize, files.Blocks(off+uint64(len(p))))
	f.table.mu.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	var filled uint64
	for _, e := range parts {
		from, to := e.Bounds(p, off)
		clear(p[filled:from])
		filled = to
	}
	clear(p[filled:])
	if err := f.readExtents(ctx, parts, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

// readExtents fills the parts of p that lie in some extents.
func (f *file) readExtents(ctx context.Context, parts blockmap.Map, p []byte, off uint64) error {
	return errs.Wrap(f.table.Blocks.Read(ctx, parts, p, off, f.size(), f.mayCache), "read inode %d", f.inode)
}

// mayCache keeps a file that is open for writing out of the node's cache, because its blocks may soon
// be replaced.
func (f *file) mayCache() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.writers == 0
}

// readStored reads bytes of one block that the buffer does not have. It leaves p alone in a hole, and past the end.
func (f *file) readStored(ctx context.Context, p []byte, off uint64) error {
	if len(p) == 0 || !f.isMapped(off) {
		return nil
	}
	if err := f.drain(ctx); err != nil { // The block's own write may be in flight.
		return err
	}
	_, err := f.readMapped(ctx, p, off, false)
	if errors.Is(err, files.ErrHole) {
		return syscall.ESTALE
	}
	return err
}

// isMapped reports whether a byte of the file lies in an extent.
func (f *file) isMapped(off uint64) bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	block := off / files.BlockSize
	first, end := f.extents.Overlapping(block, block+1)
	return first < end && off < f.attr.Size
}
