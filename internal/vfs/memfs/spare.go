package memfs

import (
	"bytes"
	"slices"
)

// A write's bytes are kept until its file is synced (content.pending), and are not used afterwards. Later writes
// therefore reuse their memory. One buffer is enough for a log that syncs after each write.

const (
	maxSpares     = 8       // buffers
	maxSpareBytes = 1 << 20 // bytes; a longer one is not kept
)

// longZeros is a shared buffer for writes of zeros, with which every store fills its log. It exceeds
// maxSpareBytes, so it is never recycled.
var longZeros [maxSpareBytes + 1]byte

// copyOf returns a read-only copy of p, in a spare buffer if one is long enough.
func (m *FS) copyOf(p []byte) []byte {
	if bytes.HasPrefix(longZeros[:], p) {
		return longZeros[:len(p)]
	}
	for i, b := range m.spare {
		if cap(b) >= len(p) {
			m.spare = slices.Delete(m.spare, i, i+1)
			return append(b[:0], p...)
		}
	}
	return slices.Clone(p)
}

// reuse recycles the buffers of changes that were synced.
func (m *FS) reuse(changes []change) {
	for _, ch := range changes {
		if n := cap(ch.data); n > 0 && n <= maxSpareBytes && len(m.spare) < maxSpares {
			m.spare = append(m.spare, ch.data)
		}
	}
}
