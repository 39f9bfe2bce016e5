package server

import (
	"net"

	"strake/chunkd/server/admission"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

const (
	// slabLen is the default size of a batch's slab.
	slabLen = 128 << 10
	// batchBytes is the size, including large payloads, at which a batch is full.
	batchBytes = 1 << 20
)

// batch collects replies for one socket write. Headers and small payloads are contiguous in the slab, so many
// small replies form one run of bytes. Large payloads are separate runs between parts of the slab. Only one
// goroutine uses a batch at a time.
type batch struct {
	pool *buffers

	slab   *buffer // nil while empty
	used   int     // committed bytes of the slab
	taken  int     // bytes of the slab that are already in runs
	runs   net.Buffers
	held   []*buffer // returned to the pool after the write
	bytes  int
	grants []admission.Grant // released after the write
	begun  bool              // tryFlush has written a part, and still holds conn.writing
}

// fits reports whether the slab has room for n more bytes.
func (b *batch) fits(n int) bool { return b.slab == nil || b.used+n <= len(b.slab.bytes) }

// reserve returns the next n bytes of the slab, which must fit. The caller fills them and calls commit.
func (b *batch) reserve(n int) []byte {
	if b.slab == nil {
		b.slab = b.pool.get(max(slabLen, n))
	}
	return b.slab.bytes[b.used : b.used+n : b.used+n]
}

// commit makes the n bytes that were reserved last part of the batch.
func (b *batch) commit(n int) { b.used, b.bytes = b.used+n, b.bytes+n }

// add appends a reply whose payload is in pieces, and takes ownership of their buffers. The header and meta
// must fit in the slab. meta may already be at its final position there.
func (b *batch) add(rep *frame.Reply, meta []byte, pieces []piece) {
	n := frame.HeaderLen + len(meta)
	rep.Payload = 0
	for _, p := range pieces {
		rep.Payload += len(p.bytes)
	}
	at := b.reserve(n)
	copy(at[frame.HeaderLen:], meta)
	rep.Encode(at, meta)
	b.commit(n)
	for _, p := range pieces {
		b.endRun()
		b.runs, b.held = append(b.runs, p.bytes), append(b.held, p.buf)
		b.bytes += len(p.bytes)
	}
}

// addError appends an error reply. The slab must have room for errorLen bytes.
func (b *batch) addError(rep *frame.Reply, err error) {
	rep.Status, rep.Payload = errs.KindOf(err), 0
	at := b.reserve(errorLen)
	meta := frame.AppendError(at[frame.HeaderLen:frame.HeaderLen], err)
	rep.Encode(at, meta)
	b.commit(frame.HeaderLen + len(meta))
}

// errorLen is the longest error reply.
const errorLen = frame.HeaderLen + 2 + 2*2048

// endRun ends the run of slab bytes that large payloads will follow.
func (b *batch) endRun() {
	if b.used > b.taken {
		b.runs = append(b.runs, b.slab.bytes[b.taken:b.used])
		b.taken = b.used
	}
}

// full reports whether the batch should be written before more is added.
func (b *batch) full() bool { return b.bytes >= batchBytes }

// clear empties the batch and releases its buffers and memory budget.
func (b *batch) clear() {
	b.pool.put(b.slab)
	for i, p := range b.held {
		b.pool.put(p)
		b.held[i] = nil
	}
	clear(b.runs)
	for i := range b.grants {
		b.grants[i].Release()
	}
	b.slab, b.used, b.taken, b.bytes, b.begun = nil, 0, 0, 0, false
	b.runs, b.held, b.grants = b.runs[:0], b.held[:0], b.grants[:0]
}

// piece is a part of a payload that is stored outside the slab.
type piece struct {
	bytes  []byte
	buf    *buffer            // backs bytes; nil if not pooled, or if an earlier piece owns it
	offset layout.ShardOffset // for a read: offset in the shard
	cached bool               // for a read: filled from the cache
	joined bool               // for a read: it follows the previous piece at the same distance in the buffer as in the shard
}
