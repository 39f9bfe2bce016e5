package prefetch

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"strake/files/fusemount"
	"strake/files/node"
)

// largeRead is a whole stripe. A program that has several such reads of a file in flight reads ahead
// by itself, and a prefetch would only add a copy.
const largeRead = 4 << 20

// Reader reads the files of one node. It is safe for concurrent use.
type Reader struct {
	requests *fusemount.Requests

	mu     sync.Mutex           // guards all below
	reads  map[*node.Handle]int // the number of reads in progress
	closed bool
}

// NewReader returns a Reader that the caller must close before the node.
func NewReader(log *slog.Logger) *Reader {
	return &Reader{requests: fusemount.NewRequests(context.Background(), 0, nil, log), reads: map[*node.Handle]int{}}
}

// ReadAt is like node.Handle.ReadAt, but fetches ahead of sequential reads, unless the handle can write.
func (r *Reader) ReadAt(ctx context.Context, h *node.Handle, p []byte, off int64) (int, error) {
	mayPrefetch := r.begin(h, len(p))
	defer r.end(h)
	a, generation := h.Attr()
	isStale := generation == 0
	if !mayPrefetch || isStale || h.Writable() || off < 0 || ctx.Err() != nil {
		return h.ReadAt(ctx, p, uint64(off))
	}
	result, err := r.requests.Read(ctx, fusemount.File{ID: generation, Size: int64(a.Size), Source: Source{h}}, p, off)
	if err != nil {
		return 0, err
	}
	defer result.Done()
	filled, _ := result.Bytes(p) // It only copies.
	return len(filled), nil
}

func (r *Reader) begin(h *node.Handle, bytes int) (mayPrefetch bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads[h]++
	return !r.closed && (bytes < largeRead || r.reads[h] == 1)
}

func (r *Reader) end(h *node.Handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads[h]--
	if r.reads[h] == 0 {
		delete(r.reads, h)
	}
	r.stopIfDone()
}

// Close ends the prefetches, or leaves that to the last read in progress. Later reads fetch nothing ahead.
// What was fetched is freed once its stream counts as idle.
func (r *Reader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.stopIfDone()
}

// stopIfDone stops the prefetches once the Reader is closed and no read is in progress. It waits only for
// prefetches that it has canceled. The caller holds mu.
func (r *Reader) stopIfDone() {
	if r.closed && len(r.reads) == 0 {
		r.requests.Close()
	}
}

// Source is the fusemount.Source of a handle.
type Source struct{ Handle *node.Handle }

// ReadAt implements fusemount.Source.
func (s Source) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	return s.Handle.ReadAt(ctx, p, uint64(offset))
}

// Prefetch implements fusemount.Source.
func (s Source) Prefetch(ctx context.Context, p []byte, offset int64) error {
	n, err := s.ReadAt(ctx, p, offset)
	if err == nil && n < len(p) {
		return io.ErrUnexpectedEOF
	}
	return err
}
