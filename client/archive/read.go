package archive

import (
	"cmp"
	"context"
	"sync"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/internal/errs"
)

func contentOf(images []format.Image) (bytes int64) {
	for _, image := range images {
		bytes += image.Content
	}
	return bytes
}

// Verify downloads an archive and compares every block with its SHA-256, and the whole with its
// digest. It needs no cell. It records all damaged objects in the store, so that new archives do
// not share them. Errors: ErrCorrupt, ErrVersion, ErrNotFound, and those of package s3.
func (s *Store) Verify(ctx context.Context, name string, progress Progress) (Result, error) {
	n, record, err := s.lookUp(ctx, name)
	if err == nil {
		err = verify(ctx, s.repo(n), record.Manifest, progress)
	}
	if err != nil {
		return Result{}, errs.Wrap(err, "verify archive %s", name)
	}
	info := infoOf(n, record)
	return Result{Info: info, Transferred: contentOf(record.Manifest.Images), Warning: s.plaintextWarning(info)}, nil
}

func verify(ctx context.Context, r repo.Repo, m *format.Manifest, progress Progress) (damage error) {
	meter := &meter{report: progress, phase: "verifying", total: contentOf(m.Images)}
	for _, image := range m.Images {
		s, err := transfer.SurveyImage(ctx, r, image, meter.add)
		damage = cmp.Or(damage, s.Damage)
		if err != nil {
			return cmp.Or(damage, err)
		}
	}
	if damage == nil {
		_ = r.ClearDamage(ctx, m) // the keys may be read-only
	}
	return damage
}

// Reader reads parts of an archived snapshot, and checks each block against its SHA-256. It is a
// dataset.Source. It is safe for concurrent use, and serves one call at a time.
type Reader struct {
	repo  repo.Repo
	image format.Image

	mu      sync.Mutex      // held during I/O; it guards the index of the last chunk that was read
	page    *format.Page    // nil: none
	overlay *format.Overlay // nil: none
	chunk   int64
}

// NewReader opens an archived snapshot or tag. Errors are those of Verify.
func (s *Store) NewReader(ctx context.Context, name string) (*Reader, error) {
	n, record, err := s.lookUp(ctx, name)
	if err == nil && record.Manifest.Checkpoint != nil {
		err = errs.New(errs.InvalidArgument, "", "it is a checkpoint").WithHint("restore it with `strake archive restore`")
	}
	if err == nil && record.Manifest.FileSystem != nil {
		err = errs.New(errs.InvalidArgument, "", "it is a file system").WithHint("restore it with `strake archive restore`")
	}
	if err != nil {
		return nil, errs.Wrap(err, "open archive %s", name)
	}
	return &Reader{repo: s.repo(n), image: record.Manifest.Images[0]}, nil
}

// Size is the snapshot's size in bytes.
func (r *Reader) Size() int64 { return r.image.Size }

// ReadBatch fills the buffers of all ranges. Errors: ErrOutOfRange, and those of Verify.
func (r *Reader) ReadBatch(ctx context.Context, ranges []client.Range) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, part := range ranges {
		at, p := part.Offset, part.Buf
		if at < 0 || int64(len(p)) > r.image.Size-at {
			return errs.New(errs.OutOfRange, "read archive", "%d bytes at %d are outside its %d bytes", len(p), at, r.image.Size)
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

func (r *Reader) readInChunk(ctx context.Context, p []byte, at int64) (err error) {
	chunk, skip := at-at%format.ChunkBytes, at%format.BlockBytes
	if r.chunk/format.PageBytes != chunk/format.PageBytes {
		r.page = nil
	}
	if r.chunk != chunk {
		r.chunk, r.overlay = chunk, nil
	}
	if r.page == nil {
		r.page, err = r.repo.Page(ctx, r.image, at)
	}
	if err == nil && r.overlay == nil {
		r.overlay, err = r.repo.Overlay(ctx, r.page.Leaf(at).Layers(at))
	}
	if err != nil {
		return err
	}
	blocks := make([]byte, (skip+int64(len(p))+format.BlockBytes-1)/format.BlockBytes*format.BlockBytes)
	err = r.repo.ReadBlocks(ctx, r.overlay, int((at-chunk)/format.BlockBytes), blocks)
	copy(p, blocks[skip:])
	return err
}
