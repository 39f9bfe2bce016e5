package s3

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"strake/internal/errs"
)

// Object describes one version of an object.
type Object struct {
	Key     string
	Size    int64
	ETag    string // some stores have none for files that were put there directly
	ModTime time.Time
	Cold    bool // List found it in a storage class that needs a restore before each read
}

func objectOf(info minio.ObjectInfo) Object {
	return Object{info.Key, info.Size, info.ETag, info.LastModified, info.StorageClass == "GLACIER" || info.StorageClass == "DEEP_ARCHIVE"}
}

// ErrDirectory is the cause of Find's error for a key that only has objects below it.
var ErrDirectory = errors.New("it is a directory of objects")

// Find is Stat for a key that a user has typed. Its error distinguishes a missing object from a directory,
// a missing bucket and wrong credentials. That takes a second request.
func (b *Bucket) Find(ctx context.Context, key string) (Object, error) {
	dir := URL{Key: key}.Dir().Key
	var o Object
	var failure error = errs.NotFound
	if key != dir {
		o, failure = b.Stat(ctx, key)
	}
	empty := failure == nil && o.Size == 0 // it may only mark a directory
	if !empty && !errors.Is(failure, errs.NotFound) && !errors.Is(failure, errs.PermissionDenied) {
		return o, failure
	}
	for _, err := range b.List(ctx, dir, true) {
		if err == nil {
			return Object{}, errs.As(ErrDirectory, errs.InvalidArgument, "read %s", b.URL(key))
		} else if !empty || !errors.Is(err, errs.PermissionDenied) {
			return Object{}, err
		}
	}
	if empty {
		return o, nil
	}
	if errors.Is(failure, errs.PermissionDenied) {
		return Object{}, failure
	}
	return Object{}, errs.New(errs.NotFound, "read "+b.URL(key), "there is no object with this key, and none below it").WithHint("check the key; letter case matters")
}

// Matches reports whether the object's ETag proves that it holds the given data. It is false for
// ETags that are not an MD5 hash, such as those of encrypted objects, and if the part size of an upload is
// unusual.
func (o Object) Matches(data io.Reader) bool {
	want, count, inParts := strings.Cut(o.ETag, "-")
	parts, err := strconv.ParseInt(count, 10, 32)
	if len(want) != 2*md5.Size || inParts && (err != nil || parts < 1) {
		return false
	}
	sum := md5.New()
	if !inParts {
		_, err = io.Copy(sum, data)
	}
	for i := int64(0); i < parts && err == nil; i++ {
		part := md5.New()
		_, err = io.Copy(part, io.LimitReader(data, guessPartSize(o.Size, parts)))
		sum.Write(part.Sum(nil))
	}
	return err == nil && hex.EncodeToString(sum.Sum(nil)) == want
}

// guessPartSize returns a part size that common tools use and that yields the number of parts.
func guessPartSize(size, parts int64) int64 {
	const mib = 1 << 20
	for _, part := range []int64{8 * mib, 16 * mib, 5 * mib, 64 * mib} {
		if (size+part-1)/part == parts {
			return part
		}
	}
	return (size + parts*mib - 1) / (parts * mib) * mib
}
