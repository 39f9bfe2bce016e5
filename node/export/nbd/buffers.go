package nbd

import (
	"math/bits"
	"sync"
)

// buffers recycles payload memory, in sizes that are powers of two.
type buffers [33]sync.Pool

// get returns at least n bytes with any content; n is at most MaxPayload.
func (p *buffers) get(n uint32) *[]byte {
	power := bits.Len32(max(n, preferredBlock) - 1)
	if b, ok := p[power].Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, 1<<power)
	return &b
}

func (p *buffers) put(b *[]byte) { p[bits.Len(uint(len(*b)-1))].Put(b) }
