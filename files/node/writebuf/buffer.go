package writebuf

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"strake/files"
)

// A buffer grows up to Small. Beyond that it needs one of a node's maxBig big buffers, each of which holds a full
// stripe.
const (
	Small  = 256 << 10
	Big    = 4 << 20
	maxBig = 32
)

// arrays holds free memory by the logarithm of its size, from one block up to Big.
var arrays [23]sync.Pool

func classOf(size int) int { return bits.Len(uint(max(size, files.BlockSize) - 1)) }

// Quota counts the big buffers that a node's files are filling. The zero value works, and is safe for
// concurrent use.
type Quota struct{ used atomic.Int32 }

func (q *Quota) take() bool {
	used := q.used.Add(1)
	if used > maxBig {
		q.used.Add(-1)
	}
	return used <= maxBig
}

// Buffer holds consecutive bytes of a file, from the start of a block. The zero value is empty. It is
// not safe for concurrent use.
type Buffer struct {
	start uint64 // the offset of data in the file
	data  []byte
	array *[]byte // the array that holds data, or nil
	quota *Quota  // nil unless the buffer is big
}

// Begin puts the bytes at an offset of the file, at most Big, into an empty buffer.
func (b *Buffer) Begin(p []byte, off uint64) {
	b.start = off
	b.extend(p)
}

// Start returns the offset in the file of the first byte.
func (b *Buffer) Start() uint64 { return b.start }

// End returns the offset in the file after the last byte.
func (b *Buffer) End() uint64 { return b.start + b.Len() }

// Len returns the number of bytes.
func (b *Buffer) Len() uint64 { return uint64(len(b.data)) }

// Overlaps reports whether the buffer has any block of a range of the file.
func (b *Buffer) Overlaps(off, length uint64) bool {
	return off < files.Blocks(b.End())*files.BlockSize && b.start < off+length
}

func (b *Buffer) limit() int {
	if b.quota != nil {
		return Big
	}
	return Small
}

// MakeRoom reports whether Fill can continue at an offset of the file, and enlarges the buffer if that
// is needed.
func (b *Buffer) MakeRoom(off uint64, q *Quota) bool {
	if len(b.data) == 0 || off < b.start || off > b.End() {
		return false
	}
	return off-b.start < uint64(b.limit()) || b.Enlarge(q)
}

// Enlarge makes a small buffer big, and reports whether the quota has allowed that.
func (b *Buffer) Enlarge(q *Quota) bool {
	granted := b.quota == nil && q.take()
	if granted {
		b.quota = q
		b.reserve(Big)
	}
	return granted
}

// Fill copies as much as fits to an offset of the file, which lies within the data or right after it.
func (b *Buffer) Fill(p []byte, off uint64) int {
	at := int(off - b.start)
	p = p[:min(len(p), b.limit()-at)]
	overwritten := copy(b.data[at:], p)
	b.extend(p[overwritten:])
	return len(p)
}

func (b *Buffer) extend(p []byte) {
	b.reserve(len(b.data) + len(p))
	b.data = append(b.data, p...)
}

// reserve moves the data into an array of at least size bytes, unless its array is already that large.
func (b *Buffer) reserve(size int) {
	if size <= cap(b.data) {
		return
	}
	array, ok := arrays[classOf(size)].Get().(*[]byte)
	if !ok {
		array = new(make([]byte, 1<<classOf(size)))
	}
	b.data = append((*array)[:0], b.data...)
	recycle(b.array)
	b.array = array
}

func recycle(array *[]byte) {
	if array != nil {
		arrays[classOf(len(*array))].Put(array)
	}
}

// Take empties the buffer. The data has the capacity for the rest of its last block, and is valid
// until free is called. It no longer counts in the Quota, because a Window bounds what is being written.
func (b *Buffer) Take() (data []byte, free func()) {
	if b.quota != nil {
		b.quota.used.Add(-1)
	}
	data, array := b.data, b.array
	*b = Buffer{}
	return data, func() { recycle(array) }
}

// Discard empties the buffer.
func (b *Buffer) Discard() {
	_, free := b.Take()
	free()
}
