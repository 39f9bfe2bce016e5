package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

const (
	// A file's buffer grows to smallBuffer. Beyond that it takes one of maxBigBuffers, which hold a full stripe each.
	smallBuffer   = 256 << 10
	bigBuffer     = 4 << 20
	maxBigBuffers = 32
	// maxFlights bounds the node's writes in flight.
	maxFlights = 16
	// maxSpills is the number of writes after which a file is committed, which bounds the request.
	maxSpills = 16384
	// A cache in a full cell evicts this part of its data, and gives the space evictDelay to come back.
	evictShare = 16
	evictDelay = 5 * time.Second
)

var bigBuffers = sync.Pool{New: func() any { return new([bigBuffer]byte) }}

// buffer holds bytes of a file that are not in an extent yet. It is guarded by file.busy.
type buffer struct {
	start uint64 // a multiple of the block size
	data  []byte
	big   *[bigBuffer]byte // that data is in, if any
}

// write writes at an offset, or at the end. The caller holds busy.
func (f *file) write(ctx context.Context, p []byte, off uint64, atEnd bool) (n int, err error) {
	var size uint64
	if f.fs.locked(func() { size = f.attr.Size }); atEnd {
		off = size
	}
	if off+uint64(len(p)) > files.MaxFileBytes {
		return 0, syscall.EFBIG
	}
	if err := f.admit(ctx, int64(files.Blocks(off+uint64(len(p))))-int64(max(files.Blocks(size), off/files.BlockSize))); err != nil {
		return 0, err
	}
	for n < len(p) {
		at := off + uint64(n)
		if err := f.moveBuffer(ctx, at); err != nil {
			return n, err
		}
		n += f.fill(p[n:], int(at-f.start))
		f.fs.locked(func() {
			f.grow(max(0, int64(files.Blocks(off+uint64(n)))-int64(max(files.Blocks(f.attr.Size), at/files.BlockSize))))
			f.attr.Size = max(f.attr.Size, off+uint64(n))
			f.touch()
		})
	}
	var due bool
	if f.fs.locked(func() { due = f.spills >= maxSpills }); due {
		err = f.commit(filespb.Commit_WRITING)
	}
	return n, err
}

// touch records a change of the content. The caller holds mu.
func (f *file) touch() {
	now := f.fs.cfg.RT.Now()
	if !f.changed {
		f.changed, f.since = true, now
	}
	f.touched, f.attr.Mtime, f.attr.Ctime = true, now.UnixNano(), now.UnixNano()
	f.renew()
}

// grow counts blocks that the next commit will add. The caller holds mu.
func (f *file) grow(blocks int64) {
	f.growth, f.fs.growth, f.attr.Blocks = f.growth+blocks, f.fs.growth+blocks, uint64(max(0, int64(f.attr.Blocks)+blocks))
}

// admit refuses blocks that would not fit, so that the error comes from the write rather than from the close.
// A cache makes room, unless the file alone is too large.
func (f *file) admit(ctx context.Context, blocks int64) error {
	fs := f.fs
	fits := func() (ok bool) {
		fs.locked(func() {
			used := int64(fs.usage.Used) + fs.growth
			if fs.cache {
				used = int64(f.attr.Blocks)
			}
			ok = used+blocks <= int64(fs.usage.Blocks)
		})
		return ok
	}
	if blocks <= 0 || fits() {
		return nil
	}
	if _, err := fs.Usage(ctx); err != nil || fits() {
		return err
	}
	if fs.cache {
		return syscall.EFBIG
	}
	return syscall.ENOSPC
}

// moveBuffer makes the buffer end at or after an offset, with room there.
func (f *file) moveBuffer(ctx context.Context, off uint64) error {
	if at := int(off - f.start); len(f.data) > 0 && off >= f.start && at <= len(f.data) && (at < f.limit() || f.enlarge()) {
		return nil
	}
	wasBig := f.big != nil && off == f.start+bigBuffer
	if err := f.spill(ctx); err != nil {
		return err
	}
	if f.start = off &^ (files.BlockSize - 1); wasBig {
		f.enlarge()
	}
	head := make([]byte, off-f.start)
	err := f.readStored(ctx, head, f.start)
	if err == nil {
		f.data = append(f.data, head...)
	}
	return err
}

func (f *file) limit() int {
	if f.big != nil {
		return bigBuffer
	}
	return smallBuffer
}

// enlarge moves the data into a big buffer, if it is in none and the node has one left.
func (f *file) enlarge() (ok bool) {
	f.fs.locked(func() {
		if ok = f.big == nil && f.fs.bigBuffers < maxBigBuffers; ok {
			f.fs.bigBuffers++
		}
	})
	if ok {
		f.big = bigBuffers.Get().(*[bigBuffer]byte)
		f.data = append(f.big[:0], f.data...)
	}
	return ok
}

// fill copies as much as fits to an offset in the buffer.
func (f *file) fill(p []byte, at int) int {
	p = p[:min(len(p), f.limit()-at)]
	over := copy(f.data[at:], p)
	f.data = append(f.data, p[over:]...)
	return len(p)
}

// takeBuffer empties the buffer. The caller must call free when it has done with the data.
func (f *file) takeBuffer() (data []byte, free func()) {
	data, big := f.data, f.big
	if f.data, f.big = nil, nil; big == nil {
		return data, func() {}
	}
	f.fs.locked(func() { f.fs.bigBuffers-- })
	return data, func() { bigBuffers.Put(big) }
}

// readStored reads bytes of one block that the buffer does not have. Those past the end are left alone.
func (f *file) readStored(ctx context.Context, p []byte, off uint64) error {
	var mapped bool
	f.fs.locked(func() {
		first, end := f.extents.overlapping(off/files.BlockSize, off/files.BlockSize+1)
		mapped = first < end && off < f.attr.Size
	})
	if !mapped || len(p) == 0 {
		return nil
	}
	if err := f.drain(ctx); err != nil {
		return err
	}
	_, err := f.readMapped(ctx, p, off)
	if errors.Is(err, files.ErrHole) {
		return syscall.ESTALE
	}
	return err
}

// spill gives the buffer addresses, and starts to write it. If it fails, the buffer stays.
func (f *file) spill(ctx context.Context) error { return f.spillAs(ctx, false) }

// spillAs is spill. A durable write saves a flush that follows it a round trip.
func (f *file) spillAs(ctx context.Context, durable bool) error {
	if len(f.data) == 0 {
		_, free := f.takeBuffer()
		free()
		return nil
	}
	fs, blocks := f.fs, files.Blocks(uint64(len(f.data)))
	tail := make([]byte, blocks*files.BlockSize-uint64(len(f.data)))
	if err := f.readStored(ctx, tail, f.start+uint64(len(f.data))); err != nil {
		return err
	}
	if err := fs.flights.Acquire(ctx); err != nil {
		return err
	}
	v, address, err := fs.allocate(ctx, blocks)
	if err != nil {
		fs.flights.Release()
		return err
	}
	data, free := f.takeBuffer()
	fs.locked(func() {
		f.spills++
		block := f.start / files.BlockSize
		f.remap(block, block+blocks, extent{block, blocks, v.number, address, true})
		if f.flying++; slices.Contains(f.wrote, v) {
			fs.release(v)
		} else {
			f.wrote = append(f.wrote, v)
		}
	})
	write := func() {
		err := fs.writeVolume(v, append(data, tail...), address, durable)
		free()
		fs.flights.Release()
		f.land(err)
	}
	if !fs.tasks.Go(write) {
		write() // it fails, because the FS is closed
	}
	return nil
}

// remap changes the extents, and returns how many blocks were mapped. The caller holds mu.
func (f *file) remap(from, to uint64, e extent) (blocks int64) {
	if !f.committed.forked {
		f.extents, f.committed.forked = slices.Clone(f.extents), true
	}
	for _, old := range f.extents.replace(from, to, e) {
		if blocks += int64(old.count); old.dirty {
			f.dropped = append(f.dropped, old)
		}
	}
	return blocks
}

func (f *file) land(err error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err != nil {
		f.fail(errs.Wrap(err, "write inode %d", f.inode))
	}
	if f.flying--; f.flying == 0 {
		task.Notify(f.landed)
	}
}

// writeVolume writes blocks. In a full cell, a cache evicts until they fit or it is empty.
func (fs *FS) writeVolume(v *volume, data []byte, address uint64, durable bool) error {
	write := v.handle.WriteAt
	if durable {
		write = v.handle.WriteDurable
	}
	for empty := 0; ; {
		err := write(fs.ctx, data, int64(address*files.BlockSize))
		if !fs.cache || errs.KindOf(err) != errs.NoSpace || empty > 2 {
			return err
		}
		var due bool
		var used uint64
		fs.locked(func() {
			now := fs.cfg.RT.Now()
			if due, used = now.Sub(fs.evicted) >= evictDelay, fs.usage.Used; due {
				fs.evicted = now
			}
		})
		if due {
			blocks := max(used/evictShare, maxFlights*bigBuffer/files.BlockSize)
			if _, err := fs.call(fs.ctx, &filespb.Request{Op: &filespb.Request_Evict{Evict: &filespb.Evict{Blocks: blocks}}}, nil); err != nil {
				empty++
			}
		}
		if fs.cfg.RT.Sleep(fs.ctx, time.Second) != nil {
			return err
		}
	}
}

// truncate sets the size. The caller holds busy.
func (f *file) truncate(ctx context.Context, size uint64) error {
	if size > files.MaxFileBytes {
		return syscall.EFBIG
	}
	var old uint64
	if f.fs.locked(func() { old = f.attr.Size }); size < old {
		if err := f.spill(ctx); err != nil {
			return err
		}
		head := make([]byte, size%files.BlockSize) // the last block is written again, with zeros after the end
		start := size - uint64(len(head))
		if err := f.readStored(ctx, head, start); err != nil {
			return err
		}
		f.fs.locked(func() {
			f.keep = min(f.keep, start/files.BlockSize)
			f.grow(int64(files.Blocks(uint64(len(head)))) - f.remap(start/files.BlockSize, keepAll, extent{}))
		})
		f.start, f.data = start, head
	}
	f.fs.locked(func() {
		f.attr.Size = size
		f.touch()
	})
	return nil
}
