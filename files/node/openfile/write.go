package openfile

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node/blockio"
	"strake/files/node/blockmap"
	"strake/files/node/connection"
	"strake/files/node/writebuf"
	"strake/proto/filespb"
)

// maxSpills is the number of spills (writes of the buffer to a data volume) after which a file is
// committed. That bounds the size of the commit request.
const maxSpills = 16384

// write changes the content, unless there is no space for that. The caller holds busy.
func (f *file) write(ctx context.Context, p []byte, off uint64) (n int, err error) {
	end := off + uint64(len(p))
	defer f.endAdmission()
	if err := f.admit(ctx, off, end); err != nil {
		return 0, err
	}
	if err := f.storeRefused(ctx); err != nil {
		return 0, err
	}
	if len(p) == 0 || f.takeRoom(off, end) {
		return f.accept(ctx, p, off, nil)
	}
	return f.writeThrough(ctx, p, off)
}

// accept changes the content without asking for space. The data goes into the buffer, unless stored has its blocks.
// The caller holds busy.
func (f *file) accept(ctx context.Context, p []byte, off uint64, stored *blockio.Staged) (n int, err error) {
	size, end := f.size(), off+uint64(len(p))
	if err := f.reserveLog(ctx, len(p)); err != nil {
		return 0, err
	}
	logOnly, err := f.buffered(ctx, func() (err error) {
		if stored == nil {
			n, err = f.writeBuffer(ctx, p, off)
		} else if err = f.mapStaged(stored, 0, off, end); err == nil {
			n = len(p)
		}
		return err
	})
	if logOnly && len(p) > 0 {
		f.noteWrite(files.Blocks(end), end) // logWrite counts its blocks.
		n = len(p)
	}
	f.logWrite(ctx, p[:n], off, off == size)
	if err == nil && f.reachedMaxSpills() {
		return n, f.commit(filespb.Commit_WRITING)
	}
	return n, err
}

// writeBuffer copies p into the buffer, which it spills whenever that is full.
func (f *file) writeBuffer(ctx context.Context, p []byte, off uint64) (n int, err error) {
	for n < len(p) {
		at := off + uint64(n)
		if err := f.moveBuffer(ctx, at); err != nil {
			return n, err
		}
		n += f.buffer.Fill(p[n:], at)
		f.noteWrite(f.counted, off+uint64(n))
		f.counted = files.Blocks(f.buffer.End())
	}
	return n, nil
}

// mapStaged makes staged blocks, from a byte on, the blocks of the file that hold a range of bytes. The buffer must be
// empty. The caller holds busy.
func (f *file) mapStaged(s *blockio.Staged, from, off, end uint64) error {
	if err := s.Use(); err != nil {
		return err
	}
	first, address := off/files.BlockSize, s.Address.Plus(from/files.BlockSize)
	f.noteWrite(first, end)
	f.beginWrite(s.Volume, blockmap.Extent{Block: first, Count: files.Blocks(end) - first, Volume: s.Volume.Number(), Address: address, Dirty: true})
	f.endWrite(nil)
	return nil
}

// noteWrite records a write that ends at an offset, before its blocks are mapped. The blocks from fromBlock
// on count as new, unless they replace others.
func (f *file) noteWrite(fromBlock, end uint64) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if toBlock := files.Blocks(end); fromBlock < toBlock {
		f.grow(int64(toBlock - fromBlock - f.extents.Within(fromBlock, toBlock).Blocks()))
	}
	f.attr.Size = max(f.attr.Size, end)
	f.touch()
}

func (f *file) reachedMaxSpills() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.spills >= maxSpills
}

// touch records a change of the content. The write lock may have ended since the change began (invariant F8
// of package files). The caller holds mu.
func (f *file) touch() {
	switch {
	case f.writeAccess != noAccess:
	case f.attr.Version == f.owned:
		f.interrupt(connection.Expired())
	default:
		f.fail(errConflict())
	}
	now := f.noteUncommitted()
	f.touched = true
	f.attr.Mtime = now.UnixNano()
	f.bumpGeneration()
}

// noteUncommitted records that the file needs a commit, and returns the time. It advances the
// change time even if the node's clock is behind the one that has set it last. The caller holds mu.
func (f *file) noteUncommitted() time.Time {
	now := f.table.RT.Now()
	f.attr.Ctime = max(now.UnixNano(), f.attr.Ctime+1)
	if !f.changed {
		f.changed = true
		f.since = now
	}
	return now
}

// grow counts blocks that the next commit will add, or free if they are negative. The caller holds mu.
func (f *file) grow(blocks int64) {
	f.admitted = max(0, f.admitted-max(0, blocks))
	f.growth += blocks
	f.table.growth += blocks
	f.attr.Blocks = uint64(max(0, int64(f.attr.Blocks)+blocks))
}

// truncate sets the size. The caller holds busy.
func (f *file) truncate(ctx context.Context, size uint64) error {
	if size > files.MaxFileBytes {
		return syscall.EFBIG
	}
	if size > f.size() {
		if err := f.admitExtension(ctx); err != nil {
			return err
		}
	}
	if err := f.reserveLog(ctx, 0); err != nil {
		return err
	}
	if size < f.size() {
		if _, err := f.buffered(ctx, func() error { return f.cut(ctx, size) }); err != nil {
			return err
		}
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.attr.Size = size
	f.touch()
	if f.log != nil {
		f.log.Resize(size, f.stamp(ctx))
	}
	if f.interrupted != nil {
		f.recountBlocks()
	}
	return nil
}

// cut drops the bytes from an offset on. What stays of the last block goes into the buffer, so that the block is written
// again with zeros after the end. Otherwise the old bytes would come back when the file grows.
func (f *file) cut(ctx context.Context, off uint64) error {
	if err := f.spill(ctx); err != nil {
		return err
	}
	block := off / files.BlockSize
	head := make([]byte, off%files.BlockSize)
	if err := f.readStored(ctx, head, block*files.BlockSize); err != nil {
		return err
	}
	f.buffer.Begin(head, block*files.BlockSize)
	f.counted = files.Blocks(off)

	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.truncatedAt = min(f.truncatedAt, block)
	unmapped := f.remap(block, keepAll, blockmap.Extent{})
	f.grow(int64(files.Blocks(uint64(len(head)))) - unmapped)
	return nil
}

// moveBuffer prepares the buffer for Fill at an offset. If it holds another part of the file, that is spilled. The caller holds busy.
func (f *file) moveBuffer(ctx context.Context, off uint64) error {
	continues := f.buffer.MakeRoom(off, &f.table.bigBuffers)
	if continues {
		return nil
	}
	streaming := f.buffer.Len() == writebuf.Big && off == f.buffer.End()
	if err := f.spill(ctx); err != nil {
		return err
	}
	f.counted = off / files.BlockSize
	if streaming { // It would outgrow a small buffer again.
		f.buffer.Enlarge(&f.table.bigBuffers)
	}
	start := off - off%files.BlockSize // Only whole blocks are written.
	head := make([]byte, off-start)
	if err := f.readStored(ctx, head, start); err != nil {
		return err
	}
	f.buffer.Begin(head, start)
	return nil
}
