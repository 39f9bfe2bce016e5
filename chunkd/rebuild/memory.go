package rebuild

import (
	"sync"

	"strake/internal/bufpool"
	"strake/internal/vfs"
)

// memory holds the buffers of one batch. Later batches reuse them, because faulting in and clearing
// new ones costs more than all the other processing.
type memory struct {
	slabs *bufpool.Bytes // if nil, every buffer is newly allocated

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

// aligned returns n bytes that are aligned for direct I/O. It reuses buf if that is large enough.
func aligned(buf []byte, n int) []byte {
	if n > cap(buf) {
		return vfs.AlignedBytes(n)
	}
	return buf[:n]
}
