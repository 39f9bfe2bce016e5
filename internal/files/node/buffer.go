package node

import (
	"context"
	"errors"
	"sync"
	"syscall"

	"strake/internal/files"
)

const (
	// A file's buffer grows to smallBuffer. Beyond that it takes one of maxBigBuffers, which hold a full stripe each.
	smallBuffer   = 256 << 10
	bigBuffer     = 4 << 20
	maxBigBuffers = 32
)

var bigBuffers = sync.Pool{New: func() any { return new([bigBuffer]byte) }}

// buffer holds consecutive bytes of a file that are not in an extent yet. It is guarded by file.busy.
type buffer struct {
	start uint64 // the offset of data in the file, which is a multiple of the block size
	data  []byte
	big   *[bigBuffer]byte // the array that data is in, or nil if data is small
	// counted is the block of the file before which attr.Blocks includes the buffer's blocks.
	counted uint64
}

// end returns the offset in the file after the last byte.
func (b *buffer) end() uint64 { return b.start + uint64(len(b.data)) }

// overlaps reports whether the buffer has any block of a range of the file.
func (b *buffer) overlaps(off, length uint64) bool {
	return off < files.Blocks(b.end())*files.BlockSize && b.start < off+length
}

func (b *buffer) limit() int {
	if b.big != nil {
		return bigBuffer
	}
	return smallBuffer
}

// fill copies as much as fits to an offset of the file, which lies within the data or right after it.
func (b *buffer) fill(p []byte, off uint64) int {
	at := int(off - b.start)
	p = p[:min(len(p), b.limit()-at)]
	overwritten := copy(b.data[at:], p)
	b.data = append(b.data, p[overwritten:]...)
	return len(p)
}

// moveBuffer prepares the buffer for fill at an offset. If it holds another part of the file, that is spilled. The caller holds busy.
func (f *file) moveBuffer(ctx context.Context, off uint64) error {
	continues := len(f.data) > 0 && f.start <= off && off <= f.buffer.end()
	if continues && f.makeRoom(off) {
		return nil
	}
	streaming := f.big != nil && off == f.start+bigBuffer
	if err := f.spill(ctx); err != nil {
		return err
	}
	f.start = off - off%files.BlockSize
	f.counted = off / files.BlockSize
	if streaming { // It would outgrow a small buffer again.
		f.enlarge()
	}
	head := make([]byte, off-f.start) // Only whole blocks are written.
	if err := f.readStored(ctx, head, f.start); err != nil {
		return err
	}
	f.data = append(f.data, head...)
	return nil
}

// makeRoom reports whether the buffer can take a byte at an offset of the file, and enlarges it if that is needed.
func (f *file) makeRoom(off uint64) bool {
	return off-f.start < uint64(f.limit()) || f.enlarge()
}

// enlarge moves the data into a big buffer, if it is in none and the node has one left.
func (f *file) enlarge() (ok bool) {
	if f.big != nil || !f.fs.reserveBigBuffer() {
		return false
	}
	f.big = bigBuffers.Get().(*[bigBuffer]byte)
	f.data = append(f.big[:0], f.data...)
	return true
}

func (fs *FS) reserveBigBuffer() bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.bigBuffers == maxBigBuffers {
		return false
	}
	fs.bigBuffers++
	return true
}

// takeBuffer empties the buffer. The caller must call free when it has done with the data. A big buffer no longer counts
// from now on, because FS.flights bounds those that are being written.
func (f *file) takeBuffer() (data []byte, free func()) {
	data, big := f.data, f.big
	f.data, f.big = nil, nil
	if big == nil {
		return data, func() {}
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fs.bigBuffers--
	return data, func() { bigBuffers.Put(big) }
}

func (f *file) discardBuffer() {
	_, free := f.takeBuffer()
	free()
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
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	block := off / files.BlockSize
	first, end := f.extents.Overlapping(block, block+1)
	return first < end && off < f.attr.Size
}
