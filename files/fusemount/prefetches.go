package fusemount

import (
	"sync"
	"time"

	"strake/internal/call"
	"strake/internal/membudget"
	"strake/internal/readahead"
)

const (
	// The ordinary read-ahead windows of all streams share ownChunks chunks. They can grow to maxChunks in
	// total by borrowing from the process's memory budget. Wide windows, the larger ones that package
	// readahead gives to long streams, borrow all their memory.
	ownChunks = 64
	maxChunks = 256
	// A chunk of an ordinary window may be evicted for a new one after staleAfter, or once the mount has served
	// staleTraffic bytes. Its reader would have reached it by then, unless it has jumped elsewhere. Time alone
	// does not show that, because a fast program that reads short slices of a file can fill all chunks with
	// unused prefetches within a second.
	staleAfter   = 2 * time.Second
	staleTraffic = 2 * maxChunks * chunkBytes
)

type chunkKey struct {
	file  uint64
	index int64
}

// prefetch is a span of a file that is being fetched ahead of its reader, or has been.
type prefetch struct {
	span
	buf      *[]byte
	borrowed bool // from the process's budget
	began    time.Time
	traffic  int64         // the mount's traffic when the prefetch began
	done     chan struct{} // closed when err and counter are set
	err      error
	counter  *call.Counter // counts the reads that it serves; may be nil

	unread int // bytes; guarded by readAhead.mu
	users  int // the fetch, and reads that have not been answered; guarded by readAhead.mu
}

// prefetches holds a mount's prefetched data within its memory. readAhead.mu guards it.
type prefetches struct {
	byChunk map[chunkKey]*prefetch
	awaited func(span) bool
	// traffic counts the bytes that the kernel has asked for.
	traffic int64
	// ordinary counts the chunks of ordinary windows, and own counts those of them that are not borrowed.
	ordinary, own int
	buffers       [readahead.WideChunk/readahead.Chunk + 1]sync.Pool // by their number of chunks
}

// add returns a new prefetch of size bytes, with one user. It returns nil if a part of the span is held
// already, or there is no memory.
func (p *prefetches) add(at span, size int) *prefetch {
	for i := range at.count {
		if p.byChunk[chunkKey{at.file, at.index + i}] != nil {
			return nil
		}
	}
	c := &prefetch{span: at, began: time.Now(), traffic: p.traffic, done: make(chan struct{}), unread: size, users: 1}
	reserved := p.reserve(c)
	if !reserved && !at.wide {
		p.dropStale()
		reserved = p.reserve(c)
	}
	if !reserved {
		return nil
	}
	c.buf, _ = p.buffers[at.count].Get().(*[]byte)
	if c.buf == nil {
		c.buf = new(make([]byte, at.count*chunkBytes))
	}
	for i := range at.count {
		p.byChunk[chunkKey{at.file, at.index + i}] = c
	}
	return c
}

// reserve accounts for the memory of a prefetch, and reports whether there was enough.
func (p *prefetches) reserve(c *prefetch) bool {
	if !c.wide && p.ordinary == maxChunks {
		return false
	}
	c.borrowed = c.wide || p.own == ownChunks
	if !c.borrowed {
		p.own++
	} else if !membudget.Process().Take(c.count * chunkBytes) {
		return false
	}
	if !c.wide {
		p.ordinary++
	}
	return true
}

// remove frees a prefetch that has no users.
func (p *prefetches) remove(c *prefetch) {
	for i := range c.count {
		delete(p.byChunk, chunkKey{c.file, c.index + i})
	}
	if c.borrowed {
		membudget.Process().Add(c.count * chunkBytes)
	} else {
		p.own--
	}
	if !c.wide {
		p.ordinary--
	}
	p.buffers[c.count].Put(c.buf)
}

// dropStale makes room for ordinary windows.
func (p *prefetches) dropStale() {
	now := time.Now()
	for _, c := range p.byChunk {
		if c.users == 0 && !c.wide && (now.Sub(c.began) > staleAfter || p.traffic-c.traffic > staleTraffic) {
			p.remove(c)
		}
	}
}

// dropAbandoned frees what no stream will read, whether or not memory is short.
func (p *prefetches) dropAbandoned() {
	now := time.Now()
	for _, c := range p.byChunk {
		if c.users == 0 && now.Sub(c.began) >= readahead.Idle && !p.awaited(c.span) {
			p.remove(c)
		}
	}
}
