package fusemount

import (
	"context"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/call"
	"strake/internal/iotimeout"
)

const chunkBytes = 1 << 20

// File is the content of a file.
type File struct {
	ID   uint64 // unique among all file contents of the mount
	Size int64
	Source
}

// Source reads a file.
type Source interface {
	// ReadAt reads len(p) bytes, or fewer at the end.
	ReadAt(ctx context.Context, p []byte, offset int64) (int, error)
	// Prefetch reads len(p) bytes, and does not read ahead by itself.
	Prefetch(ctx context.Context, p []byte, offset int64) error
}

// readAhead reads files, and prefetches for sequential readers. The kernel cannot do that: its
// window for read calls is also what it fetches for each page fault, so it is kept small.
type readAhead struct {
	begin   func() (context.Context, context.CancelFunc) // returns the context of a prefetch
	running sync.WaitGroup

	mu      sync.Mutex // guards all below
	streams *streams
	held    prefetches
	sweeper *time.Timer // runs while anything is held
}

func newReadAhead(begin func() (context.Context, context.CancelFunc)) *readAhead {
	s := newStreams()
	return &readAhead{begin: begin, streams: s, held: prefetches{byChunk: map[chunkKey]*prefetch{}, awaited: s.awaits}}
}

// Read returns len(p) bytes of a file, or fewer at its end. It uses p for the bytes that were not prefetched.
func (a *readAhead) Read(ctx context.Context, file File, p []byte, offset int64) (fuse.ReadResult, error) {
	if file.Size <= chunkBytes || offset >= file.Size {
		return a.ReadThrough(ctx, file, p, offset)
	}
	p = p[:min(int64(len(p)), file.Size-offset)]
	a.follow(file, offset, len(p))
	r := &reply{ahead: a, size: len(p)}
	for len(p) > 0 {
		c := a.take(ctx, chunkKey{file.ID, offset / chunkBytes})
		if c == nil {
			n, err := file.ReadAt(ctx, p, offset)
			if err != nil {
				r.Done()
				return nil, err
			}
			r.parts, r.size = append(r.parts, p[:n]), r.size-len(p)+n
			break
		}
		at := int(offset - c.index*chunkBytes)
		n := min(len(p), int(c.count*chunkBytes)-at)
		r.held, r.parts = append(r.held, c), append(r.parts, (*c.buf)[at:at+n])
		p, offset = p[n:], offset+int64(n)
	}
	return r, nil
}

// ReadThrough is Read without prefetching.
func (a *readAhead) ReadThrough(ctx context.Context, file File, p []byte, offset int64) (fuse.ReadResult, error) {
	n, err := file.ReadAt(ctx, p, offset)
	return fuse.ReadResultData(p[:n]), err
}

// follow records a read, and starts the prefetches that should follow it.
func (a *readAhead) follow(file File, offset int64, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.held.traffic += int64(n)
	for at := range a.streams.read(file, offset, n) {
		a.start(file, at)
	}
}

// start begins to prefetch a span, if there is room. The caller holds a.mu.
func (a *readAhead) start(file File, at span) {
	from := at.index * chunkBytes
	size := int(min(at.count*chunkBytes, file.Size-from))
	c := a.held.add(at, size)
	if c == nil {
		return
	}
	if a.sweeper == nil {
		a.sweeper = time.AfterFunc(staleAfter, a.sweep)
	}
	a.running.Go(func() {
		ctx, cancel := a.begin()
		defer cancel()
		ctx = call.Begin(ctx, time.Now())                 // no End follows: only the reads that it serves are counted
		c.err = file.Prefetch(ctx, (*c.buf)[:size], from) // on failure, a reader refetches and reports the error
		c.counter = call.CounterOf(ctx)
		a.mu.Lock()
		a.streams.notePressure(call.WasThrottled(ctx), call.WasCrowded(ctx))
		a.mu.Unlock()
		close(c.done)
		if c.err != nil {
			a.release(c, size)
		} else {
			a.release(c, 0)
		}
	})
}

// sweep frees the memory of streams that have ended. One that still waits for a prefetch has not.
func (a *readAhead) sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.held.byChunk {
		if !isClosed(c.done) {
			a.streams.notePending(c.span)
		}
	}
	a.held.dropAbandoned()
	if len(a.held.byChunk) == 0 {
		a.sweeper = nil
		return
	}
	a.sweeper.Reset(staleAfter)
}

// take waits for a chunk's prefetch, which the caller must release. It returns nil if the chunk is not
// being prefetched, or the prefetch fails.
func (a *readAhead) take(ctx context.Context, key chunkKey) *prefetch {
	a.mu.Lock()
	c := a.held.byChunk[key]
	if c != nil {
		c.users++
	}
	a.mu.Unlock()
	if c == nil {
		return nil
	}
	resume := iotimeout.Pause(ctx) // the prefetch has its own timeout, and may wait for the volume's limit
	select {
	case <-c.done:
		resume(c.err != nil)
		c.counter.Claim(ctx)
		if c.err == nil {
			return c
		}
	case <-ctx.Done():
		resume(true)
	}
	a.release(c, 0)
	return nil
}

// release ends one use of a prefetch. The last one frees it, once the kernel has all of its data.
func (a *readAhead) release(c *prefetch, read int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c.users--
	c.unread -= read
	if c.users == 0 && c.unread <= 0 {
		a.held.remove(c)
	}
}
