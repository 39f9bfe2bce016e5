package server

import (
	"math/bits"
	"sync"

	"strake/internal/bufpool"
	"strake/internal/poison"
	"strake/proto/frame"
)

const (
	smallestClass = 12 // log2 of the smallest pooled buffer: 4 KiB
	classes       = 13 // up to 16 MiB, the longest payload
	smallClasses  = 6  // up to 128 KiB, the size of a batch's slab

	// bufferLen is the size of the smallest buffer that get returns.
	bufferLen = 64 << 10
	// longestBuffer is the length of the largest class.
	longestBuffer = 1 << (smallestClass + classes - 1)
)

// This fails to compile if the largest buffer cannot hold the largest payload.
const _ = uint(longestBuffer - frame.MaxPayload)

// buffer is a pooled byte slice. Its length is a power of two, so Go aligns it suitably for direct I/O.
type buffer struct {
	bytes []byte
	class int
}

// buffers is a pool of buffers by length. Safe for concurrent use.
type buffers struct {
	small [smallClasses]sync.Pool
	large [classes]bufpool.List[*buffer] // from smallClasses on
}

// get is like fit, but returns at least bufferLen bytes.
func (p *buffers) get(n int) *buffer { return p.fit(max(n, bufferLen)) }

// fit returns the smallest buffer that holds n bytes, for n up to frame.MaxPayload. It is not zeroed.
func (p *buffers) fit(n int) *buffer {
	class := max(0, bits.Len(uint(max(n, 1)-1))-smallestClass)
	var b *buffer
	if class < smallClasses {
		b, _ = p.small[class].Get().(*buffer)
	} else {
		b, _ = p.large[class].Get()
	}
	if b == nil {
		b = &buffer{bufpool.Make(1 << (smallestClass + class)), class}
	}
	return b
}

// put returns b to the pool. b may be nil.
func (p *buffers) put(b *buffer) {
	if b == nil {
		return
	}
	poison.Released(b.bytes)
	if b.class < smallClasses {
		p.small[b.class].Put(b)
	} else {
		p.large[b.class].Put(b)
	}
}
