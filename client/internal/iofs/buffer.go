package iofs

import "io"

// maxBufferBytes is the most that a readBuffer fetches at once.
const maxBufferBytes = 1 << 20

// readBuffer turns small consecutive reads of an immutable file into large ones. It fetches about
// as much ahead as has been read without a gap, so a single or a random read fetches nothing extra.
type readBuffer struct {
	data     []byte
	start    int64 // the offset of data
	runStart int64 // where the consecutive reads began
	runEnd   int64
}

// readAt is like io.ReaderAt. It fills p even across the end of the buffer, as os.File does.
func (b *readBuffer) readAt(from io.ReaderAt, p []byte, offset int64) (n int, err error) {
	// An empty read does no I/O, but reports a file that is closed or whose context has ended.
	if _, err := from.ReadAt(nil, offset); err != nil {
		return 0, err
	}
	if offset != b.runEnd {
		b.runStart = offset
	}
	if b.start <= offset && offset-b.start < int64(len(b.data)) {
		n = copy(p, b.data[offset-b.start:])
	}
	more, err := b.fetch(from, p[n:], offset+int64(n))
	b.runEnd = offset + int64(n+more)
	return n + more, err
}

func (b *readBuffer) fetch(from io.ReaderAt, p []byte, offset int64) (int, error) {
	size := int(min(offset-b.runStart, maxBufferBytes))
	if len(p) == 0 || size <= len(p) {
		return from.ReadAt(p, offset)
	}
	if cap(b.data) < size {
		b.data = make([]byte, size)
	}
	n, err := from.ReadAt(b.data[:size], offset)
	b.data, b.start = b.data[:n], offset
	if n >= len(p) {
		err = nil
	}
	return copy(p, b.data), err
}
