package bufpool

import (
	"math/bits"

	"strake/internal/poison"
)

// Bytes holds buffers whose lengths are powers of two. The zero value is ready; safe
// for concurrent use.
type Bytes struct{ lists [bits.UintSize]List[[]byte] }

// Get returns a buffer of at least n bytes, with arbitrary contents. If none is pooled, it calls fresh to allocate one.
func (p *Bytes) Get(n int, fresh func(n int) []byte) []byte {
	if b, ok := p.lists[power(n)].Get(); ok {
		return b
	}
	return fresh(1 << power(n))
}

// Put returns a buffer from Get to the pool. b must have its full length.
func (p *Bytes) Put(b []byte) {
	poison.Released(b)
	p.lists[power(len(b))].Put(b)
}

func power(n int) int { return bits.Len(uint(max(n, 1) - 1)) }
