package rebuild

import (
	"sync"

	"strake/internal/spare"
	"strake/internal/vfs"
)

// memory is the slabs of one batch. They are kept for the next ones: new ones cost more,
// in page faults and clearing, than all else that is done with the bytes.
type memory struct {
	slabs *spare.Bytes // nil: none is kept, each is made

	mu   sync.Mutex
	held [][]byte // guarded by mu
}

// bytes returns a buffer of n bytes with arbitrary content.
func (m *memory) bytes(n int) []byte {
	if m.slabs == nil {
		return make([]byte, n)
	}
	slab := m.slabs.Get(n, vfs.AlignedBytes)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = append(m.held, slab)
	return slab[:n:n]
}

// release returns all buffers to the pool. They must no longer be in use.
func (m *memory) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, slab := range m.held {
		m.slabs.Put(slab)
	}
	m.held = nil
}

// aligned returns n bytes that a device can read into directly: buf's, if it has as many.
func aligned(buf []byte, n int) []byte {
	if n > cap(buf) {
		return vfs.AlignedBytes(n)
	}
	return buf[:n]
}
