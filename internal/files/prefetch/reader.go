package prefetch

import (
	"context"
	"io"
	"log/slog"

	"strake/internal/files/node"
	"strake/internal/fusemount"
)

// Reader reads the files of one node. It is safe for concurrent use.
type Reader struct{ requests *fusemount.Requests }

// NewReader returns a Reader that the caller must close before the node.
func NewReader(log *slog.Logger) *Reader {
	return &Reader{fusemount.NewRequests(context.Background(), 0, nil, log)}
}

// ReadAt is node.Handle.ReadAt that fetches ahead of sequential reads, unless the handle can write.
func (r *Reader) ReadAt(ctx context.Context, h *node.Handle, p []byte, off int64) (int, error) {
	a, generation := h.Attr()
	isStale := generation == 0
	if isStale || h.Writable() || off < 0 || ctx.Err() != nil {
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

// Close ends the prefetches. No read may be in progress.
func (r *Reader) Close() { r.requests.Close() }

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
