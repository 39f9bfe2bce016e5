package bufpool

import (
	"math/bits"

	"strake/internal/poison"
)

// Bytes holds buffers whose lengths are powers of two. The zero value is ready; safe
// for concurrent use.
type Bytes struct{ lists [bits.UintSize]List[[]byte] }

// Get gives at least n bytes with anything in them; where none are kept, fresh makes them.
func (p *Bytes) Get(n int, fresh func(n int) []byte) []byte {
	if b, ok := p.lists[power(n)].Get(); ok {
		return b
	}
	return fresh(1 << power(n))
}

// Put takes back what Get gave, in its whole length.
func (p *Bytes) Put(b []byte) {
	poison.Released(b)
	p.lists[power(len(b))].Put(b)
}

func power(n int) int { return bits.Len(uint(max(n, 1) - 1)) }
