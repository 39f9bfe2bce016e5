package memnet

import (
	"slices"
	"sync"
)

const blockBytes = 32 << 10

var blocks = sync.Pool{New: func() any { return new([blockBytes]byte) }}

// byteQueue holds unread bytes. Unlike a bytes.Buffer it keeps no memory once they are read, which
// matters for thousands of connections that each carry megabytes at times. The zero value is empty.
type byteQueue struct {
	blocks []*[blockBytes]byte
	start  int // offset of the unread bytes in the first block
	size   int
}

func (q *byteQueue) write(p []byte) {
	for len(p) > 0 {
		end := q.start + q.size
		if end == len(q.blocks)*blockBytes {
			q.blocks = append(q.blocks, blocks.Get().(*[blockBytes]byte))
		}
		n := copy(q.blocks[end/blockBytes][end%blockBytes:], p)
		p, q.size = p[n:], q.size+n
	}
}

func (q *byteQueue) read(p []byte) (read int) {
	for read < len(p) && q.size > 0 {
		n := copy(p[read:], q.blocks[0][q.start:min(blockBytes, q.start+q.size)])
		read, q.start, q.size = read+n, q.start+n, q.size-n
		if q.start == blockBytes || q.size == 0 {
			blocks.Put(q.blocks[0])
			q.blocks, q.start = slices.Delete(q.blocks, 0, 1), 0
		}
	}
	return read
}
