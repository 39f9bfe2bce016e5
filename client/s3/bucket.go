package s3

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"strake/internal/errs"
)

// Bucket is a bucket of a store. It is safe for concurrent use.
type Bucket struct {
	name, endpoint string
	core           *minio.Core
	closeIdle      func()
	retryFor       time.Duration
	keys           *keys
	encryption     map[string]string // headers of each write
	reached        atomic.Bool       // a request has succeeded
	useMD5         atomic.Bool       // writes carry Content-MD5 instead of a CRC32C
}

// Open returns a bucket. It reads the credentials, and sends no request. Errors:
// ErrUnauthenticated, ErrInvalidArgument.
func Open(bucket string, cfg Config) (*Bucket, error) {
	s, err := cfg.resolve(os.Getenv)
	if err != nil {
		return nil, err
	}
	endpoint, err := ParseEndpoint(s["endpoint_url"])
	if err != nil {
		return nil, err
	}
	secure := endpoint.Scheme == "https"
	transport, err := newTransport(secure, s["ca_bundle"])
	if err != nil {
		return nil, err
	}
	lookup, err := parseAddressingStyle(s[addressing])
	if err != nil {
		return nil, err
	}
	b := &Bucket{name: bucket, endpoint: endpoint.String(), closeIdle: transport.CloseIdleConnections, retryFor: cfg.RetryFor, keys: newKeys(cfg, s)}
	if b.encryption, err = encryptionHeaders(s[encryption], s[kmsKey]); err != nil {
		return nil, err
	}
	if s[accessKey] == "" && s[tokenFile] != "" {
		if b.keys.web, err = newWebIdentity(s, b.endpoint); err != nil {
			return nil, err
		}
	}
	b.useMD5.Store(strings.EqualFold(s[checksums], "when_required"))
	b.core, err = minio.NewCore(endpoint.Host, &minio.Options{Creds: credentials.New(b.keys), BucketLookup: lookup,
		Secure: secure, Region: s["region"], Transport: transport, MaxRetries: 1}) // Bucket.retry retries, and covers the bodies too
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "use the S3 endpoint %s", endpoint)
	}
	return b, nil
}

// Close closes the idle connections.
func (b *Bucket) Close() { b.closeIdle() }

// Endpoint returns the URL of the store.
func (b *Bucket) Endpoint() string { return b.endpoint }

// URL returns the URL of a key.
func (b *Bucket) URL(key string) string { return URL{b.name, key}.String() }

// Stat describes an object. A missing bucket looks like a missing object.
func (b *Bucket) Stat(ctx context.Context, key string) (o Object, err error) {
	err = b.retry(ctx, "look up", key, func(ctx context.Context) error {
		info, err := b.core.StatObject(ctx, b.name, key, minio.StatObjectOptions{})
		o = objectOf(info)
		if err == nil && o.Size < 0 {
			return errTranscoded()
		}
		o.Key = key
		return err
	})
	return o, err
}

// Get passes n bytes at off of an object to read, or the whole object if n is 0. If the
// connection breaks, it calls read again with a new stream. If the object is shorter, the
// stream ends early.
func (b *Bucket) Get(ctx context.Context, key string, off, n int64, read func(io.Reader) error) error {
	return b.get(ctx, Object{Key: key}, off, n, read)
}

// get is like Get. If o has more than a key, it reads only the version that o describes.
func (b *Bucket) get(ctx context.Context, o Object, off, n int64, read func(io.Reader) error) error {
	var result error
	err := b.retry(ctx, "read", o.Key, func(ctx context.Context) error {
		var options minio.GetObjectOptions
		if n > 0 {
			_ = options.SetRange(off, off+n-1) // the range is valid
		}
		if o.ETag != "" {
			_ = options.SetMatchETag(o.ETag) // it is not empty
		}
		stream, info, header, err := b.core.GetObject(ctx, b.name, o.Key, options)
		if err != nil {
			return err
		}
		defer stream.Close()
		if err := checkReply(o, off, info, header); err != nil {
			return err
		}
		body := &watchedReader{r: stream}
		result = read(body)
		if result == nil {
			// A connection is reused only after the end was seen.
			if extra, _ := io.ReadFull(body, make([]byte, 1)); o.Size == 0 || off+n < o.Size {
				return nil
			} else if extra > 0 {
				return errTranscoded()
			}
		}
		return body.err
	})
	if err != nil {
		return err
	}
	return result
}

// checkReply refuses a reply that does not hold the stored bytes of o from off on.
func checkReply(o Object, off int64, info minio.ObjectInfo, header http.Header) error {
	first, size := int64(0), info.Size // a size of -1 means unknown
	if text := header.Get("Content-Range"); text != "" {
		size = -1
		_, _ = fmt.Sscanf(text, "bytes %d-%d/%d", &first, new(int64), &size) // the size may be *
	}
	etag := func(text string) string { return strings.TrimPrefix(text, `W/"`) } // transcoding makes it weak
	switch {
	// The store may ignore the condition, or have no ETag.
	case o.ETag != "" && etag(info.ETag) != etag(o.ETag), o.ETag == "" && !o.ModTime.IsZero() && info.LastModified.Unix() != o.ModTime.Unix():
		return minio.ErrorResponse{Code: codeChanged}
	case o.Size > 0 && size >= 0 && size != o.Size:
		return errTranscoded()
	case first != off:
		return errs.New(errs.InvalidArgument, "", "the store ignores ranges, as some do for objects with Content-Encoding: gzip").WithHint(transcodedHint)
	}
	return nil
}

const transcodedHint = "download the object and import the file, or store it without Content-Encoding"

func errTranscoded() error {
	return errs.New(errs.InvalidArgument, "", "the store does not send the object with its stored size; it probably decompresses it (Content-Encoding: gzip)").
		WithHint(transcodedHint)
}

// watchedReader distinguishes a broken connection from an error of its consumer.
type watchedReader struct {
	r   io.Reader
	err error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

// Delete removes an object. It is not an error if the object does not exist.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	err := b.retry(ctx, verbDelete, key, func(ctx context.Context) error {
		return b.core.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	})
	if IsMissing(err) {
		return nil
	}
	return err
}

// List returns the objects whose keys start with prefix, a page at a time. Unless recursive is
// set, it treats slashes as separators and returns each subdirectory as a key that ends in one.
// An error ends the sequence. A recursive listing is sorted by key, and fails with InvalidArgument
// if the store does not sort it.
func (b *Bucket) List(ctx context.Context, prefix string, recursive bool) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for after, more := "", true; more; {
			var page []Object
			err := b.retry(ctx, "list", prefix, func(ctx context.Context) (err error) {
				page, more, err = b.listPage(ctx, prefix, after, recursive)
				return err
			})
			if err != nil {
				yield(Object{}, err)
				return
			}
			for _, o := range page {
				after = o.Key
				if !yield(o, nil) {
					return
				}
			}
		}
	}
}

// pageObjects is the most objects that S3 returns for one request.
const pageObjects = 1000

// listPage lists the keys that follow after. A listing that is not recursive is one page, because
// it is not in order of keys.
func (b *Bucket) listPage(ctx context.Context, prefix, after string, recursive bool) (page []Object, more bool, _ error) {
	owners := false
	for o := range b.core.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix, StartAfter: after, Recursive: recursive, FetchOwner: &owners}) {
		if o.Err != nil {
			return nil, false, o.Err
		}
		if recursive && o.Key <= after {
			return nil, false, errUnsorted(o.Key, after)
		}
		page, after = append(page, objectOf(o)), o.Key
		if recursive && len(page) == pageObjects {
			return page, true, nil
		}
	}
	return page, false, ctx.Err() // minio-go ends a canceled listing as if it were complete
}

// errUnsorted refuses a listing in which the next page, which starts after the last key, would miss objects.
func errUnsorted(key, previous string) error {
	return errs.New(errs.InvalidArgument, "", "the store lists %q after %q: its keys are not sorted, as in a directory bucket of Amazon S3 Express, so objects could be missed", key, previous).
		WithHint("use a general purpose bucket, or another store that lists keys in order")
}
