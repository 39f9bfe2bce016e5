package server

import (
	"math/bits"
	"sync"

	"strake/internal/spare"
	"strake/proto/frame"
)

const (
	smallestClass = 12 // log2 of the smallest pooled buffer: 4 KiB
	classes       = 13 // up to 16 MiB, the longest payload
	smallClasses  = 6  // up to 128 KiB: what each batch of small requests takes

	// bufferLen is the least that get gives.
	bufferLen = 64 << 10
	// longestBuffer is the length of the largest class.
	longestBuffer = 1 << (smallestClass + classes - 1)
)

// A buffer that can't hold a frame's longest payload would not compile.
const _ = uint(longestBuffer - frame.MaxPayload)

// buffer is a pooled run of bytes; its length is a power of two, at which Go also aligns it for
// direct I/O.
type buffer struct {
	bytes []byte
	class int
}

// buffers is a pool of buffers by length. Safe for concurrent use.
type buffers struct {
	small [smallClasses]sync.Pool
	large [classes]spare.List[*buffer] // from smallClasses on
}

// get is fit for at least bufferLen bytes.
func (p *buffers) get(n int) *buffer { return p.fit(max(n, bufferLen)) }

// fit gives the smallest buffer that holds n bytes, n at most frame.MaxPayload. Its
// content is left over from an earlier use.
func (p *buffers) fit(n int) *buffer {
	class := max(0, bits.Len(uint(max(n, 1)-1))-smallestClass)
	var b *buffer
	if class < smallClasses {
		b, _ = p.small[class].Get().(*buffer)
	} else {
		b, _ = p.large[class].Get()
	}
	if b == nil {
		b = &buffer{spare.Make(1 << (smallestClass + class)), class}
	}
	return b
}

// put gives a buffer back; nil is allowed.
func (p *buffers) put(b *buffer) {
	switch {
	case b == nil:
	case b.class < smallClasses:
		p.small[b.class].Put(b)
	default:
		p.large[b.class].Put(b)
	}
}
