package buffer

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"strake/internal/bufpool"
	"strake/internal/layout"
	"strake/internal/poison"
)

const (
	// smallestBuffer is the size, in bytes, of the smallest buffer that is kept for reuse.
	smallestBuffer = layout.BlockSize
	// bufferClasses is the number of size classes. Each is twice the size of the one before, up to 16 MiB.
	bufferClasses = 13
	// smallBuffers is the number of classes below 128 KiB, which are used often.
	smallBuffers = 5
)

// Pool keeps buffers for reuse. The zero value is ready, and safe for concurrent use.
type Pool struct {
	small [smallBuffers]sync.Pool
	large [bufferClasses]bufpool.List[*Buffer] // only the classes from smallBuffers up are used
}

// Buffer is reference-counted memory. It returns to its pool with the last Release.
type Buffer struct {
	Bytes []byte
	home  *Pool // nil if the buffer is too large to be pooled
	class int
	refs  atomic.Int32
}

// Get returns a buffer of at least n bytes, with one reference. It is not cleared.
func (p *Pool) Get(n int) *Buffer {
	class := max(0, bits.Len(uint(max(n, 1)-1))-bits.Len(smallestBuffer-1))
	var b *Buffer
	switch {
	case class >= bufferClasses:
		b = &Buffer{Bytes: make([]byte, n)}
	case class < smallBuffers:
		b, _ = p.small[class].Get().(*Buffer)
	default:
		b, _ = p.large[class].Get()
	}
	if b == nil {
		b = &Buffer{Bytes: bufpool.Make(smallestBuffer << class), home: p, class: class}
	}
	b.refs.Store(1)
	return b
}

// Retain adds a reference. The caller holds one, or holds the lock of an owner that does.
func (b *Buffer) Retain() *Buffer {
	b.refs.Add(1)
	return b
}

// Release drops a reference.
func (b *Buffer) Release() {
	if b.refs.Add(-1) > 0 || b.home == nil {
		return
	}
	poison.Released(b.Bytes)
	if b.class < smallBuffers {
		b.home.small[b.class].Put(b)
	} else {
		b.home.large[b.class].Put(b)
	}
}
