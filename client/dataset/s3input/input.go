package s3input

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"strings"

	"strake/client/dataset"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/tarfmt"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/tarzip"
)

// New returns the input for a key. If an object has that key, it is read as dataset.Path reads
// a file. Otherwise the objects below KEY/ are the files. The import fails with ErrConflict if they change
// while it runs. Errors: ErrNotFound, and those of package s3.
func New(ctx context.Context, bucket *s3.Bucket, key string) (dataset.Input, error) {
	object, err := bucket.Find(ctx, key)
	if errors.Is(err, s3.ErrDirectory) {
		return dataset.Tree(bucket.URL(key), &tree{bucket: bucket, prefix: s3.URL{Key: key}.Dir().Key}), nil
	}
	var archive bool
	if err == nil {
		archive, err = isArchive(ctx, bucket, object)
	}
	if archive || err != nil {
		return dataset.Tree(bucket.URL(key), singleArchive{single{bucket, object}}), err
	}
	return dataset.Tree(bucket.URL(key), single{bucket, object}), nil
}

func isArchive(ctx context.Context, bucket *s3.Bucket, object s3.Object) (bool, error) {
	if tarzip.Match(object.Key) { // one block is enough to decide; a stream would read far ahead in each shard
		block := make([]byte, min(object.Size, tarfmt.Block))
		if err := bucket.ReadAt(ctx, object, block, 0); err != nil {
			return false, err
		}
		return packed.IsArchive(object.Key, bytes.NewReader(block))
	}
	head := bucket.Stream(ctx, object, 0)
	defer head.Close()
	return packed.IsArchive(object.Key, head)
}

// single implements dataset.Remote for one object.
type single struct {
	bucket *s3.Bucket
	object s3.Object
}

// SingleFile tells package dataset that the file is the whole input.
func (single) SingleFile() {}

// Files implements dataset.Remote.
func (s single) Files(context.Context) iter.Seq2[dataset.RemoteFile, error] {
	return func(yield func(dataset.RemoteFile, error) bool) {
		yield(remoteFile(s.bucket, s.object, path.Base(s.object.Key)), nil)
	}
}

// CheckUnchanged implements dataset.Remote. Each read has checked the object's ETag.
func (single) CheckUnchanged(context.Context) error { return nil }

// singleArchive is one object that is an archive.
type singleArchive struct{ single }

// OpenArchive lets package dataset import the archive's members.
func (s singleArchive) OpenArchive(ctx context.Context) io.ReadCloser {
	return s.bucket.Stream(ctx, s.object, 0)
}

func remoteFile(bucket *s3.Bucket, o s3.Object, name string) dataset.RemoteFile {
	return dataset.RemoteFile{Name: name, Size: o.Size, ModTime: o.ModTime, Matches: o.Matches,
		ReadAt: func(ctx context.Context, p []byte, offset int64) error { return bucket.ReadAt(ctx, o, p, offset) }}
}

// tree implements dataset.Remote.
type tree struct {
	bucket *s3.Bucket
	prefix string
	listed [sha256.Size]byte // a hash of the last complete listing
}

// Files implements dataset.Remote.
func (t *tree) Files(ctx context.Context) iter.Seq2[dataset.RemoteFile, error] {
	return func(yield func(dataset.RemoteFile, error) bool) {
		listing := sha256.New()
		for o, err := range t.objects(ctx) {
			fmt.Fprintf(listing, "%q %d %q %d\n", o.Key, o.Size, o.ETag, o.ModTime.Unix())
			if err == nil && o.Size > 0 && strings.HasSuffix(o.Key, "/") {
				err = errs.New(errs.InvalidArgument, "", "the object %q has data, and the name of a directory", o.Key).WithHint("rename it")
			}
			if !yield(remoteFile(t.bucket, o, "/"+strings.TrimPrefix(o.Key, t.prefix)), err) {
				return
			}
		}
		listing.Sum(t.listed[:0])
	}
}

// CheckUnchanged implements dataset.Remote.
func (t *tree) CheckUnchanged(ctx context.Context) error {
	before := t.listed
	for _, err := range t.Files(ctx) {
		if err != nil {
			return err
		}
	}
	if t.listed != before {
		return errs.New(errs.Conflict, "", "objects were added, removed or replaced during the import").
			WithHint("stop the program that writes them, then run the same import again")
	}
	return nil
}
