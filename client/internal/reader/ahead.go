package reader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/peers"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/poison"
	"strake/internal/readahead"
)

const (
	// aheadCap limits the bytes that one volume keeps: one and a half of the longest window.
	aheadCap = 24 << 20
	// aheadIdle is how long they are kept after the stream has stopped.
	aheadIdle = 2 * time.Second
)

// readAhead prefetches for sequential streams of reads. Prefetched data is keyed by its
// location in a segment, whose bytes never change. A read resolves its range through the
// map as usual, and uses prefetched data only if the map still names the same location.
// Writes, discards, garbage collection and rollbacks therefore need no invalidation.
//
// Prefetch errors are ignored: the read that needs the bytes fetches them itself.
type readAhead struct {
	busy atomic.Int64 // bytes of reads in flight
	some atomic.Bool  // there are chunks; lets a read skip the lock

	mu       sync.Mutex // guards all below
	detector readahead.Detector
	chunks   []*aheadChunk // oldest first
	bytes    int64         // of all of them
	lastUse  time.Time     // when the latest chunk was started
	expiring bool          // a task runs expire
	closed   bool
}

// aheadChunk is a range that is being prefetched, or has been.
type aheadChunk struct {
	r    layout.Range
	buf  *buffer.Buffer
	left layout.BlockCount // not read yet; guarded by readAhead.mu
	done chan struct{}     // closed when the two below are set
	from []Piece           // where the bytes come from, ascending; their At is in buf
	err  error
}

// keptPart is a part of a read that a chunk may hold.
type keptPart struct {
	Piece
	chunk *aheadChunk
}

// begin records a read that is about to start, and prefetches what should follow it.
func (a *readAhead) begin(rd *Reader, off int64, n int) {
	busy := a.busy.Add(int64(n)) - int64(n)
	first := layout.BlockNumber(off / layout.BlockSize)
	r := layout.Range{Start: first, Count: layout.Blocks(off+int64(n)) - layout.BlockCount(first)}
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.detector.Read(r, readahead.StartOf(rd.Class()), max(1, int(rd.K)), layout.BlockNumber(layout.Blocks(rd.Map.Size())), layout.Blocks(busy))
	for next.Count > 0 && !a.closed {
		room := readahead.Chunk - layout.BlockCount(next.Start)%readahead.Chunk
		one := layout.Range{Start: next.Start, Count: min(next.Count, room)}
		next.Start, next.Count = one.End(), next.Count-one.Count
		a.start(rd, one)
	}
}

func (a *readAhead) end(n int) { a.busy.Add(int64(-n)) }

// start prefetches a chunk, unless it overlaps another or there is no room.
func (a *readAhead) start(rd *Reader, r layout.Range) {
	overlaps := func(c *aheadChunk) bool { return c.r.Start < r.End() && r.Start < c.r.End() }
	n := r.Count.Bytes()
	if slices.ContainsFunc(a.chunks, overlaps) || !a.makeRoom(n) {
		return
	}
	c := &aheadChunk{r: r, left: r.Count, buf: rd.Shared.buffers.Get(int(n)), done: make(chan struct{})}
	c.buf.Retain() // the fetch's
	if !rd.Shared.peers.Go(func() { rd.fetchAhead(c) }) {
		c.buf.Release()
		c.buf.Release()
		return
	}
	a.chunks, a.bytes = append(a.chunks, c), a.bytes+n
	a.some.Store(true)
	a.lastUse = rd.Shared.rt.Now()
	a.expiring = a.expiring || rd.Shared.peers.Go(func() { a.expire(rd.Shared) })
}

// makeRoom drops the oldest chunks until n bytes fit. It fails at a chunk that is still
// being fetched, because that one would keep its memory.
func (a *readAhead) makeRoom(n int64) bool {
	for a.bytes+n > aheadCap {
		if !a.chunks[0].fetched() {
			return false
		}
		a.remove(0)
	}
	return true
}

// remove drops a chunk. Reads that have claimed it keep its memory.
func (a *readAhead) remove(i int) {
	c := a.chunks[i]
	a.chunks, a.bytes = slices.Delete(a.chunks, i, i+1), a.bytes-c.r.Count.Bytes()
	c.buf.Release()
	a.some.Store(len(a.chunks) > 0)
}

// expire drops all chunks once none has been started for aheadIdle.
func (a *readAhead) expire(s *Shared) {
	for wait := aheadIdle; wait > 0 && s.rt.Sleep(s.session.Context(), wait) == nil; {
		a.mu.Lock()
		wait = aheadIdle - s.rt.Now().Sub(a.lastUse)
		if wait <= 0 {
			a.expiring = false
			a.removeAll()
		}
		a.mu.Unlock()
	}
}

func (a *readAhead) removeAll() {
	for len(a.chunks) > 0 {
		a.remove(0)
	}
}

// close drops all chunks and stops fetching.
func (a *readAhead) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	a.removeAll()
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

// serveAhead copies the prefetched parts of a read's pieces, and returns the remaining
// pieces. It waits for a prefetch in flight unless the read is hurried.
func (rd *Reader) serveAhead(ctx context.Context, r *request) ([]Piece, error) {
	a := &rd.ahead
	if len(r.pieces) == 0 || !a.some.Load() {
		return r.pieces, nil
	}
	r.kept, r.rest = r.kept[:0], r.rest[:0]
	a.claim(r, rd.hurried(ctx, r))
	defer func() {
		for _, k := range r.kept {
			k.chunk.buf.Release()
		}
		clear(r.kept)
		r.kept = r.kept[:0]
	}()
	for _, k := range r.kept {
		if rd.Shared.rt.Wait(ctx, k.chunk.done) != nil {
			return nil, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "wait for read-ahead")
		}
		poison.Handoff()
		n := r.take(k)
		rd.Stats.AheadUsed.Add(n)
		rd.Stats.CopiedBytes.Add(n)
	}
	return r.rest, nil
}

// hurried reports whether a read should not wait for a prefetch, which runs in the
// handle's class: the read is in another class, or its deadline is near.
func (rd *Reader) hurried(ctx context.Context, r *request) bool {
	end, ok := ctx.Deadline()
	return r.class != rd.Class() || ok && end.Sub(rd.Shared.rt.Now()) < peers.DefaultLate
}

// fetched reports whether the prefetch has ended.
func (c *aheadChunk) fetched() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// claim splits a read's pieces into those that a chunk covers and the rest.
func (a *readAhead) claim(r *request, hurried bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range r.pieces {
		for p.Count > 0 {
			c, n := a.covers(p.Range)
			part := p.part(0, n)
			p = p.part(n, p.Count-n)
			if c == nil || hurried && !c.fetched() {
				r.rest = append(r.rest, part)
				continue
			}
			c.buf.Retain()
			r.kept = append(r.kept, keptPart{part, c})
		}
	}
	for i := len(a.chunks) - 1; i >= 0; i-- {
		if a.chunks[i].left == 0 {
			a.remove(i)
		}
	}
}

// covers returns the chunk that holds a range's first block and the number of blocks that
// it holds, or nil and the number of blocks that no chunk holds.
func (a *readAhead) covers(r layout.Range) (*aheadChunk, layout.BlockCount) {
	n := r.Count
	for _, c := range a.chunks {
		switch {
		case c.r.Start <= r.Start && r.Start < c.r.End():
			n = min(n, layout.BlockCount(c.r.End()-r.Start))
			c.left -= min(c.left, n)
			return c, n
		case r.Start < c.r.Start && c.r.Start < r.End():
			n = min(n, layout.BlockCount(c.r.Start-r.Start))
		}
	}
	return nil, n
}

// part returns n blocks of a piece, starting at block i.
func (p Piece) part(i, n layout.BlockCount) Piece {
	p.Extent, p.At = p.Extent.Part(i, n), p.At+int(i.Bytes())
	return p
}

// take copies what a chunk holds of a part, adds the rest to r.rest, and returns the bytes
// copied.
func (r *request) take(k keptPart) (n uint64) {
	p := k.Piece
	for p.Count > 0 {
		have, blocks := k.chunk.holds(p.Extent)
		part := p.part(0, blocks)
		p = p.part(blocks, p.Count-blocks)
		if have == nil {
			r.rest = append(r.rest, part)
			continue
		}
		r.dest.copyAt(have, part.At)
		n += uint64(blocks.Bytes())
	}
	return n
}

// holds returns the bytes of an extent's first n blocks if the chunk fetched them from the
// location that the extent names, or nil and the number of blocks that it lacks.
func (c *aheadChunk) holds(e extent.Extent) ([]byte, layout.BlockCount) {
	n := e.Count
	if c.err != nil {
		return nil, n
	}
	for i := range c.from {
		f := &c.from[i]
		switch {
		case f.Start <= e.Start && e.Start < f.End():
			skip := layout.BlockCount(e.Start - f.Start)
			n = min(n, f.Count-skip)
			if p := f.Place; p.Segment != e.Place.Segment || p.Offset != e.Place.Offset || layout.BlockCount(p.Index)+skip != layout.BlockCount(e.Place.Index) {
				return nil, n
			}
			return c.buf.Bytes[f.At+int(skip.Bytes()):][:n.Bytes()], n
		case e.Start < f.Start && f.Start < e.End():
			n = min(n, layout.BlockCount(f.Start-e.Start))
		}
	}
	return nil, n
}
