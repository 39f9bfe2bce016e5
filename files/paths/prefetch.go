package paths

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"strake/files/fusemount"
	"strake/files/node"
)

// This file gives programs that read files without a mount the read-ahead that mounts have.
//
// Prefetched data belongs to one generation of a file's content. So a read returns what it would
// without read-ahead, and a change of the file needs no invalidation.

// largeRead is a whole stripe. A program that has several such reads of a file in flight reads ahead
// by itself, and a prefetch would only add a copy.
const largeRead = 4 << 20

// PrefetchReader reads the files of one node. It is safe for concurrent use.
type PrefetchReader struct {
	requests *fusemount.Requests

	mu     sync.Mutex           // guards all below
	reads  map[*node.Handle]int // the number of reads in progress
	closed bool
}

// NewPrefetchReader returns a PrefetchReader that the caller must close before the node.
func NewPrefetchReader(log *slog.Logger) *PrefetchReader {
	return &PrefetchReader{requests: fusemount.NewRequests(context.Background(), 0, nil, log), reads: map[*node.Handle]int{}}
}

// ReadAt is like node.Handle.ReadAt, but fetches ahead of sequential reads, unless the handle can write.
func (r *PrefetchReader) ReadAt(ctx context.Context, h *node.Handle, p []byte, off int64) (int, error) {
	mayPrefetch := r.begin(h, len(p))
	defer r.end(h)
	a, generation := h.Attr()
	isStale := generation == 0
	if !mayPrefetch || isStale || h.Writable() || off < 0 || ctx.Err() != nil {
		return h.ReadAt(ctx, p, uint64(off))
	}
	result, err := r.requests.Read(ctx, fusemount.File{ID: generation, Size: int64(a.Size), Source: PrefetchSource{h}}, p, off)
	if err != nil {
		return 0, err
	}
	defer result.Done()
	filled, _ := result.Bytes(p) // It only copies.
	return len(filled), nil
}

func (r *PrefetchReader) begin(h *node.Handle, bytes int) (mayPrefetch bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads[h]++
	return !r.closed && (bytes < largeRead || r.reads[h] == 1)
}

func (r *PrefetchReader) end(h *node.Handle) {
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
func (r *PrefetchReader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.stopIfDone()
}

// stopIfDone stops the prefetches once the PrefetchReader is closed and no read is in progress. It waits only for
// prefetches that it has canceled. The caller holds mu.
func (r *PrefetchReader) stopIfDone() {
	if r.closed && len(r.reads) == 0 {
		r.requests.Close()
	}
}

// PrefetchSource is the fusemount.Source of a handle.
type PrefetchSource struct{ Handle *node.Handle }

// ReadAt implements fusemount.Source.
func (s PrefetchSource) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	return s.Handle.ReadAt(ctx, p, uint64(offset))
}

// Prefetch implements fusemount.Source.
func (s PrefetchSource) Prefetch(ctx context.Context, p []byte, offset int64) error {
	n, err := s.ReadAt(ctx, p, offset)
	if err == nil && n < len(p) {
		return io.ErrUnexpectedEOF
	}
	return err
}
