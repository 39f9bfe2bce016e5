package s3

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"io"
	"iter"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"strake/internal/errs"
)

// maxIdleConnections exceeds the requests that one transfer has in flight.
const maxIdleConnections = 256

// Bucket is a bucket of a store. It is safe for concurrent use.
type Bucket struct {
	name, endpoint string
	core           *minio.Core
	closeIdle      func()
	retryFor       time.Duration
	reached        atomic.Bool // a request has succeeded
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
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = maxIdleConnections
	if path := s["ca_bundle"]; path != "" && secure {
		pem, err := readSmallFile(path)
		if transport.TLSClientConfig.RootCAs = x509.NewCertPool(); err != nil || !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, &errs.Error{Op: "read the CA bundle " + path, Kind: errs.InvalidArgument, Message: "no PEM certificate found", Cause: err}
		}
	}
	core, err := minio.NewCore(endpoint.Host, &minio.Options{Creds: credentials.NewStaticV4(s[accessKey], s[secretKey], s[sessionToken]),
		Secure: secure, Region: s["region"], Transport: transport, MaxRetries: 1}) // retry also covers the bodies
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "use the S3 endpoint %s", endpoint)
	}
	return &Bucket{name: bucket, endpoint: endpoint.String(), core: core, closeIdle: transport.CloseIdleConnections, retryFor: cfg.RetryFor}, nil
}

// Close closes the idle connections.
func (b *Bucket) Close() { b.closeIdle() }

// URL returns the URL of a key.
func (b *Bucket) URL(key string) string { return URL{b.name, key}.String() }

// Stat describes an object. A missing bucket looks like a missing object.
func (b *Bucket) Stat(ctx context.Context, key string) (o Object, err error) {
	err = b.retry(ctx, "look up", key, func(ctx context.Context) error {
		info, err := b.core.StatObject(ctx, b.name, key, minio.StatObjectOptions{})
		o = Object{key, info.Size, info.ETag, info.LastModified}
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

// get is Get for the version that o describes, if it has more than a key.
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
		// The store may ignore the condition, or have no ETag.
		if o.ETag != "" && info.ETag != o.ETag || o.ETag == "" && !o.ModTime.IsZero() && info.LastModified.Unix() != o.ModTime.Unix() {
			return minio.ErrorResponse{Code: codeChanged}
		}
		if off > 0 && header.Get("Content-Range") == "" {
			return minio.ErrorResponse{Code: "NotImplemented", Message: "the store ignores ranges"}
		}
		body := &watchedReader{r: stream}
		if result = read(body); result == nil {
			_, _ = stream.Read(make([]byte, 1)) // a connection is reused only after the end was seen
			return nil
		}
		return body.err
	})
	if err != nil {
		return err
	}
	return result
}

// watchedReader tells a broken connection from an error of its consumer.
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

// Put stores the concatenation of parts as an object.
func (b *Bucket) Put(ctx context.Context, key string, parts ...[]byte) error {
	return b.put(ctx, key, false, parts)
}

// PutNew is Put for a key that must not exist. It fails with ErrConflict if it does, which
// may also be the work of an attempt whose reply was lost.
func (b *Bucket) PutNew(ctx context.Context, key string, data []byte) error {
	return b.put(ctx, key, true, [][]byte{data})
}

func (b *Bucket) put(ctx context.Context, key string, exclusive bool, parts [][]byte) error {
	var size int64
	var crc uint32
	for _, p := range parts {
		size, crc = size+int64(len(p)), crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), p)
	}
	// The checksum lets the store refuse a damaged upload, at a fraction of the cost of signing the payload.
	options := minio.PutObjectOptions{DisableContentSha256: true,
		UserMetadata: map[string]string{"x-amz-checksum-crc32c": base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))}}
	if exclusive {
		options.SetMatchETagExcept("*")
	}
	return b.retry(ctx, "write", key, func(ctx context.Context) error {
		body := &upload{rest: net.Buffers(slices.Clone(parts))}
		defer body.end()
		_, err := b.core.PutObject(ctx, b.name, key, body, size, "", "", options)
		return err
	})
}

// upload is the body of a request. net/http may still read it after the request has returned,
// when the caller is reusing the buffers.
type upload struct {
	mu   sync.Mutex
	rest net.Buffers // guarded by mu
}

func (u *upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.rest.Read(p)
}

func (u *upload) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rest = nil
}

// Delete removes an object. One that does not exist is no error.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	err := b.retry(ctx, "delete", key, func(ctx context.Context) error {
		return b.core.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	})
	if IsMissing(err) {
		return nil
	}
	return err
}

// List returns the objects whose keys start with prefix, a page at a time. Unless recursive is
// set, it treats slashes as separators and returns each subdirectory as a key that ends in one.
// An error ends the sequence.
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
				if after = o.Key; !yield(o, nil) {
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
		if page = append(page, Object{o.Key, o.Size, o.ETag, o.LastModified}); recursive && len(page) == pageObjects {
			return page, true, nil
		}
	}
	return page, false, ctx.Err() // minio-go ends a canceled listing as if it were complete
}
