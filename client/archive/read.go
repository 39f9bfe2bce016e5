package archive

import (
	"cmp"
	"context"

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
	record, err := s.lookUp(ctx, name)
	if err == nil {
		err = verify(ctx, s.repo(record.name), record.Manifest, progress)
	}
	if err != nil {
		return Result{}, errs.Wrap(err, "verify archive %s", name)
	}
	info := record.info()
	return Result{Info: info, Transferred: contentOf(record.Manifest.Images), Warning: cmp.Or(record.warning, s.plaintextWarning(info))}, nil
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
		_ = r.ClearDamage(ctx, m) // the S3 credentials may be read-only
	}
	return damage
}

// Reader reads parts of an archived snapshot, and checks each block against its SHA-256. It is a
// dataset.Source. It is safe for concurrent use, and serves one call at a time.
type Reader struct{ blocks transfer.Reader }

// NewReader opens an archived snapshot or tag. Errors are those of Verify.
func (s *Store) NewReader(ctx context.Context, name string) (*Reader, error) {
	record, err := s.lookUp(ctx, name)
	if err == nil && record.Manifest.Checkpoint != nil {
		err = errs.New(errs.InvalidArgument, "", "it is a checkpoint").WithHint("restore it with `strake archive restore`")
	}
	if err == nil && record.isReplaced { // A Reader has no way to warn.
		err = errs.New(errs.NotFound, "", "the version that has this name now has no readable archive").WithHint("the earlier one is %s", record.name)
	}
	if err == nil && record.Manifest.FileSystem != nil {
		err = errs.New(errs.InvalidArgument, "", "it is a file system").WithHint("restore it with `strake archive restore`")
	}
	if err != nil {
		return nil, errs.Wrap(err, "open archive %s", name)
	}
	return &Reader{transfer.Reader{Repo: s.repo(record.name), Image: record.Manifest.Images[0]}}, nil
}

// Size is the snapshot's size in bytes.
func (r *Reader) Size() int64 { return r.blocks.Size() }

// ReadBatch fills the buffers of all ranges. Errors: ErrOutOfRange, and those of Verify.
func (r *Reader) ReadBatch(ctx context.Context, ranges []client.Range) error {
	return r.blocks.ReadBatch(ctx, ranges)
}
