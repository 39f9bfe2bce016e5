package janitor

import (
	"math/bits"
	"sync"

	"strake/internal/layout"
	"strake/internal/spare"
	"strake/internal/vfs"
)

// slabClasses is the number of lengths that are kept: a block, doubled up to the longest unit.
const slabClasses = 13

// A class too few would not compile.
const _ = uint(layout.BlockSize<<(slabClasses-1) - layout.MaxStripePayload)

// Slabs keeps the memory of batches for the next ones. Memory that is new for each
// costs more, in page faults and clearing, than all else that is done with the
// bytes. What nobody used for a while goes. Safe for concurrent use.
type Slabs struct {
	pool [slabClasses]spare.List[[]byte]
}

func slabClass(n int) int { return bits.Len(uint(max(n, 1)-1) / layout.BlockSize) }

func (p *Slabs) get(n int) []byte {
	if s, ok := p.pool[slabClass(n)].Get(); ok {
		return s
	}
	return vfs.AlignedBytes(layout.BlockSize << slabClass(n))
}

func (p *Slabs) put(s []byte) { p.pool[slabClass(len(s))].Put(s) }

// memory is the slabs of one batch.
type memory struct {
	slabs *Slabs // nil: none is kept, each is made

	mu   sync.Mutex
	held [][]byte // guarded by mu
}

// bytes gives n bytes, at most a unit's, that nobody else has, with anything in them.
func (m *memory) bytes(n int) []byte {
	if m.slabs == nil {
		return make([]byte, n)
	}
	slab := m.slabs.get(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = append(m.held, slab)
	return slab[:n:n]
}

// release gives all back: nobody uses them any more.
func (m *memory) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, slab := range m.held {
		m.slabs.put(slab)
	}
	m.held = nil
}

// aligned gives n bytes that a device can read into directly: buf's, if it has as many.
func aligned(buf []byte, n int) []byte {
	if n > cap(buf) {
		return vfs.AlignedBytes(n)
	}
	return buf[:n]
}
