package fusemount

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/iotimeout"
)

const (
	chunkBytes = 1 << 20
	// maxChunks bounds the memory of all streams.
	maxChunks = 64
	// chunkIdle is how long a chunk that nobody reads is safe from eviction.
	chunkIdle = 2 * time.Second
)

// File is the content of a file.
type File struct {
	ID   uint64 // no other content of the mount has it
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
	begin   func() (context.Context, context.CancelFunc) // of a prefetch
	running sync.WaitGroup
	buffers sync.Pool

	mu      sync.Mutex
	streams *streams            // guarded by mu
	chunks  map[chunkKey]*chunk // guarded by mu
}

type chunkKey struct {
	file  uint64
	index int64
}

// chunk is an aligned part of a file that is being prefetched, or has been.
type chunk struct {
	key   chunkKey
	buf   *[chunkBytes]byte
	began time.Time
	done  chan struct{} // closed when err is set
	err   error

	unread int // bytes; guarded by readAhead.mu
	users  int // the prefetch, and reads that have not been answered; guarded by readAhead.mu
}

func newReadAhead(begin func() (context.Context, context.CancelFunc)) *readAhead {
	return &readAhead{begin: begin, streams: newStreams(), chunks: map[chunkKey]*chunk{},
		buffers: sync.Pool{New: func() any { return new([chunkBytes]byte) }}}
}

// Read returns len(p) bytes of a file, or fewer at its end. It uses p for those not prefetched.
func (a *readAhead) Read(ctx context.Context, file File, p []byte, offset int64) (fuse.ReadResult, error) {
	if file.Size <= chunkBytes || offset >= file.Size {
		return a.ReadThrough(ctx, file, p, offset)
	}
	p = p[:min(int64(len(p)), file.Size-offset)]
	a.follow(file, offset, len(p))
	r := &reply{ahead: a, size: len(p)}
	for len(p) > 0 {
		at := int(offset % chunkBytes)
		n := min(len(p), chunkBytes-at)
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
		r.chunks, r.parts = append(r.chunks, c), append(r.parts, c.buf[at:at+n])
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
	for key := range a.streams.read(file, offset, n) {
		a.prefetch(file, key)
	}
}

// prefetch starts to fetch a chunk, if there is room. The caller holds a.mu.
func (a *readAhead) prefetch(file File, key chunkKey) {
	if len(a.chunks) == maxChunks {
		maps.DeleteFunc(a.chunks, func(_ chunkKey, c *chunk) bool { return c.users == 0 && time.Since(c.began) > chunkIdle })
	}
	if len(a.chunks) == maxChunks || a.chunks[key] != nil {
		return
	}
	c := &chunk{key: key, buf: a.buffers.Get().(*[chunkBytes]byte), began: time.Now(), done: make(chan struct{}), users: 1,
		unread: int(min(chunkBytes, file.Size-key.index*chunkBytes))}
	a.chunks[key] = c
	a.running.Go(func() {
		ctx, cancel := a.begin()
		defer cancel()
		from := key.index * chunkBytes
		c.err = file.Prefetch(ctx, c.buf[:min(chunkBytes, file.Size-from)], from) // a reader fetches what has failed, and reports it
		close(c.done)
		if c.err != nil {
			a.release(c, chunkBytes)
		} else {
			a.release(c, 0)
		}
	})
}

// take waits for a chunk, which the caller must release. It returns nil if the chunk is not
// being prefetched, or that fails.
func (a *readAhead) take(ctx context.Context, key chunkKey) *chunk {
	a.mu.Lock()
	c := a.chunks[key]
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
		if c.err == nil {
			return c
		}
	case <-ctx.Done():
		resume(true)
	}
	a.release(c, 0)
	return nil
}

// release ends one use of a chunk. The last one frees it, once the kernel has all of its data.
func (a *readAhead) release(c *chunk, read int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c.users--
	c.unread -= read
	if c.users == 0 && c.unread <= 0 {
		delete(a.chunks, c.key)
		a.buffers.Put(c.buf)
	}
}
