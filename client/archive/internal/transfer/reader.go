package transfer

import (
	"context"
	"sync"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/files/journal"
	"strake/files/names"
	"strake/internal/errs"
)

// Reader reads parts of an archived snapshot, and checks each block against its SHA-256. It is a
// dataset.Source. It is safe for concurrent use, and serves one call at a time.
type Reader struct {
	Repo  repo.Repo
	Image format.Image

	mu      sync.Mutex      // held during I/O; it guards the index of the last chunk that was read
	page    *format.Page    // nil means none
	overlay *format.Overlay // nil means none
	chunk   int64
}

// Size is the snapshot's size in bytes.
func (r *Reader) Size() int64 { return r.Image.Size }

// ReadBatch fills the buffers of all ranges. Errors: OutOfRange, Corrupt, and those of package s3.
func (r *Reader) ReadBatch(ctx context.Context, ranges []client.Range) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, part := range ranges {
		at, p := part.Offset, part.Buf
		if at < 0 || int64(len(p)) > r.Image.Size-at {
			return errs.New(errs.OutOfRange, "read archive", "%d bytes at %d are outside its %d bytes", len(p), at, r.Image.Size)
		}
		for len(p) > 0 {
			n := min(int64(len(p)), format.ChunkBytes-at%format.ChunkBytes)
			if err := r.readInChunk(ctx, p[:n], at); err != nil {
				return err
			}
			at, p = at+n, p[n:]
		}
	}
	return nil
}

// ReadAt fills p.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off int64) error {
	return r.ReadBatch(ctx, []client.Range{{Offset: off, Buf: p}})
}

func (r *Reader) readInChunk(ctx context.Context, p []byte, at int64) (err error) {
	chunk, skip := at-at%format.ChunkBytes, at%format.BlockBytes
	if r.chunk/format.PageBytes != chunk/format.PageBytes {
		r.page = nil
	}
	if r.chunk != chunk {
		r.chunk, r.overlay = chunk, nil
	}
	if r.page == nil {
		r.page, err = r.Repo.Page(ctx, r.Image, at)
	}
	if err == nil && r.overlay == nil {
		r.overlay, err = r.Repo.Overlay(ctx, r.page.Leaf(at).Layers(at))
	}
	if err != nil {
		return err
	}
	blocks := make([]byte, (skip+int64(len(p))+format.BlockBytes-1)/format.BlockBytes*format.BlockBytes)
	err = r.Repo.ReadBlocks(ctx, r.overlay, int((at-chunk)/format.BlockBytes), blocks)
	copy(p, blocks[skip:])
	return err
}

// ReadIndex returns the names in the archive of a file system.
func ReadIndex(ctx context.Context, r repo.Repo, m *format.Manifest) (*names.View, error) {
	tree, err := journal.Read(ctx, &Reader{Repo: r, Image: m.Images[0]})
	if err != nil {
		return nil, err
	}
	view := names.NewView(tree, names.Settings{})
	if problems := view.Check(); len(problems) > 0 {
		return nil, format.Corrupt("its index is inconsistent: %s", problems[0])
	}
	return view, nil
}
