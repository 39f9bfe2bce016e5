package reader

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/readahead"
)

const (
	// aheadCap limits the bytes that one volume keeps for ordinary windows: 1.5 times the longest window. A
	// long stream may get a larger, wide window (see package readahead), which borrows its memory from the
	// process's budget.
	aheadCap = 24 << 20
	// aheadIdle is how often chunks that no stream needs any more are dropped.
	aheadIdle = 2 * time.Second
)

// readAhead prefetches for sequential streams of reads. Prefetched data is keyed by its
// location in a segment, whose bytes never change. A read resolves its range through the
// map as usual, and uses prefetched data only if the map still names the same location.
// Writes, discards, garbage collection and rollbacks therefore need no invalidation.
//
// Prefetch errors are ignored: the read that needs the bytes fetches them itself.
type readAhead struct {
	busy      atomic.Int64 // bytes of reads in flight
	hasChunks atomic.Bool  // there are chunks; lets a read skip the lock
	scattered atomic.Bool  // see readahead.Request.Scattered

	mu       sync.Mutex // guards all below
	detector readahead.Detector
	chunks   []*aheadChunk // oldest first
	bytes    int64         // total size of the chunks that are not wide
	expiring bool          // a task runs expire
	closed   bool
}

// aheadChunk is a range that is being prefetched, or has been.
type aheadChunk struct {
	r    layout.Range
	wide bool
	buf  *buffer.Buffer
	left layout.BlockCount // not read yet; guarded by readAhead.mu
	done chan struct{}     // closed when from and err are set
	from []Piece           // where the bytes come from, ascending; each At is an offset in buf
	err  error
}

// begin records a read that is about to start, and prefetches what should follow it.
func (a *readAhead) begin(rd *Reader, off int64, n int) {
	busy := a.busy.Add(int64(n)) - int64(n)
	first := layout.BlockNumber(off / layout.BlockSize)
	r := layout.Range{Start: first, Count: layout.Blocks(off+int64(n)) - layout.BlockCount(first)}
	a.mu.Lock()
	defer a.mu.Unlock()
	read := readahead.Request{Range: r, Now: rd.Shared.uptime(), Busy: layout.Blocks(busy), Cores: rd.Shared.cores,
		Scattered: a.scattered.Load(), Room: layout.BlockCount(membudget.Process().Free() / layout.BlockSize)}
	now := rd.Shared.watchdog.began.Add(read.Now)
	read.Throttled = rd.Shared.peers.SinceSlowed(rd.Class(), now) < readahead.ThrottledFor
	read.Crowded = rd.Shared.peers.SinceCrowded(rd.Class(), now) < readahead.CrowdedFor
	next := a.detector.Read(read, readahead.StartOf(rd.Class()), max(1, int(rd.K)), layout.BlockNumber(layout.Blocks(rd.Map.Size())))
	for next.Count > 0 && !a.closed {
		a.start(rd, next.TakeChunk(), next.Wide)
	}
}

func (a *readAhead) end(n int) { a.busy.Add(int64(-n)) }

// resolved notes where a read has found its blocks.
func (a *readAhead) resolved(pieces []Piece) {
	if now := isScattered(pieces); now != a.scattered.Load() { // Most reads then write no shared memory.
		a.scattered.Store(now)
	}
}

// start prefetches a chunk, unless it overlaps another or there is no room.
func (a *readAhead) start(rd *Reader, r layout.Range, wide bool) {
	overlaps := func(c *aheadChunk) bool { return c.r.Start < r.End() && r.Start < c.r.End() }
	if slices.ContainsFunc(a.chunks, overlaps) || !a.reserve(r.Count.Bytes(), wide) {
		return
	}
	c := &aheadChunk{r: r, wide: wide, left: r.Count, buf: rd.Shared.buffers.Get(int(r.Count.Bytes())), done: make(chan struct{})}
	a.chunks = append(a.chunks, c)
	a.hasChunks.Store(true)
	c.buf.Retain() // the fetch's reference
	if !rd.Shared.peers.Go(func() { rd.fetchAhead(c) }) {
		c.buf.Release()
		a.remove(len(a.chunks) - 1)
		return
	}
	a.expiring = a.expiring || rd.Shared.peers.Go(func() { a.expire(rd.Shared) })
}

// reserve gets the memory for a chunk. For an ordinary chunk, it evicts the oldest chunks until n bytes
// fit. It fails if it reaches a chunk that is still being fetched, because evicting that chunk would not
// free its memory.
func (a *readAhead) reserve(n int64, wide bool) bool {
	if wide {
		return membudget.Process().Take(n)
	}
	for a.bytes+n > aheadCap {
		oldest := slices.IndexFunc(a.chunks, func(c *aheadChunk) bool { return !c.wide })
		if !a.chunks[oldest].fetched() {
			return false
		}
		a.remove(oldest)
	}
	a.bytes += n
	return true
}

// remove drops a chunk. Reads that have claimed it keep its memory.
func (a *readAhead) remove(i int) {
	c := a.chunks[i]
	a.chunks = slices.Delete(a.chunks, i, i+1)
	if c.wide {
		membudget.Process().Add(c.r.Count.Bytes())
	} else {
		a.bytes -= c.r.Count.Bytes()
	}
	c.buf.Release()
	a.hasChunks.Store(len(a.chunks) > 0)
}

// expire drops the chunks of streams that have ended, until none is left or the cell is closed.
func (a *readAhead) expire(s *Shared) {
	for s.rt.Sleep(s.session.Context(), aheadIdle) == nil {
		if remaining := a.dropUnwanted(s.uptime()); !remaining {
			return
		}
	}
	a.close()
}

func (a *readAhead) dropUnwanted(now time.Duration) (remaining bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := len(a.chunks) - 1; i >= 0; i-- {
		switch c := a.chunks[i]; {
		case !c.fetched():
			a.detector.NotePending(c.r, now)
		case !a.detector.Awaits(c.r, now):
			a.remove(i)
		}
	}
	a.expiring = len(a.chunks) > 0
	return a.expiring
}

// close drops all chunks and stops fetching.
func (a *readAhead) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for len(a.chunks) > 0 {
		a.remove(0)
	}
}

// fetchAhead fetches those blocks of a chunk that are on the chunk servers.
func (rd *Reader) fetchAhead(c *aheadChunk) {
	defer c.buf.Release()
	defer close(c.done)
	r, ctx := newRequest(rd.Class()), rd.Shared.session.Context()
	defer r.free()
	c.err = rd.Map.Resolve(ctx, &r.plan, c.r)
	if c.err != nil {
		return
	}
	for _, m := range r.plan.Copies {
		m.Buf.Release()
	}
	c.err = rd.Fetch(ctx, rd.Class(), buffer.Vec{c.buf.Bytes[:c.r.Count.Bytes()]}, r.plan.Pieces)
	if c.err != nil {
		return
	}
	c.from = slices.Clone(r.plan.Pieces)
	for i := range c.from {
		rd.Stats.AheadBytes.Add(uint64(c.from[i].Count.Bytes()))
	}
}
