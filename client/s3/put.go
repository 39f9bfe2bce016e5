package s3

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"hash"
	"hash/crc32"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"

	"strake/internal/errs"
)

// Put stores the concatenation of parts as an object.
func (b *Bucket) Put(ctx context.Context, key string, parts ...[]byte) error {
	return b.put(ctx, key, false, parts)
}

// PutNew is Put for a key that must not exist. It fails with ErrConflict if the key exists, which may also be the
// result of an earlier attempt whose reply was lost. If the store refuses conditional writes, the error wraps
// [errors.ErrUnsupported].
func (b *Bucket) PutNew(ctx context.Context, key string, data []byte) error {
	return b.put(ctx, key, true, [][]byte{data})
}

// put sends a checksum, so that the store can refuse a damaged upload. CRC32C is much cheaper
// than MD5, but some stores do not know it, and some require MD5 for a bucket with object lock.
func (b *Bucket) put(ctx context.Context, key string, exclusive bool, parts [][]byte) error {
	useMD5 := b.useMD5.Load()
	err := b.putWith(ctx, key, exclusive, useMD5, parts)
	if errors.Is(err, errs.InvalidArgument) && !useMD5 {
		if err = b.putWith(ctx, key, exclusive, true, parts); err == nil {
			b.useMD5.Store(true)
		}
	}
	return err
}

func (b *Bucket) putWith(ctx context.Context, key string, exclusive, useMD5 bool, parts [][]byte) error {
	options := minio.PutObjectOptions{DisableContentSha256: true, UserMetadata: maps.Clone(b.encryption)}
	var size int64
	var contentMD5 string
	if useMD5 {
		contentMD5, size = checksum(md5.New(), parts)
	} else {
		options.UserMetadata["x-amz-checksum-crc32c"], size = checksum(crc32.New(crc32.MakeTable(crc32.Castagnoli)), parts)
	}
	if exclusive {
		options.SetMatchETagExcept("*")
	}
	return b.retry(ctx, verbWrite, key, func(ctx context.Context) error {
		body := &upload{rest: net.Buffers(slices.Clone(parts))}
		defer body.end()
		_, err := b.core.PutObject(ctx, b.name, key, body, size, contentMD5, "", options)
		if exclusive && refusesCondition(minio.ToErrorResponse(err)) {
			return &errs.Error{Kind: errs.InvalidArgument, Message: b.endpoint + " refuses conditional writes (If-None-Match)", Cause: errors.ErrUnsupported,
				Hint: "upgrade the store, or use one that supports If-None-Match: * on PutObject"}
		}
		return err
	})
}

func refusesCondition(r minio.ErrorResponse) bool {
	message := strings.ToLower(r.Message)
	return (r.StatusCode == http.StatusNotImplemented || r.Code == "NotImplemented") && !strings.Contains(message, "encryption") ||
		r.StatusCode == http.StatusBadRequest && strings.Contains(message, "if-none-match")
}

// checksum returns the hash of parts in base64, and their size.
func checksum(h hash.Hash, parts [][]byte) (sum string, size int64) {
	for _, p := range parts {
		n, _ := h.Write(p) // never fails
		size += int64(n)
	}
	return base64.StdEncoding.EncodeToString(h.Sum(nil)), size
}

// encryptionHeaders returns the headers that ask for server-side encryption, if any.
func encryptionHeaders(method, keyID string) (map[string]string, error) {
	const header = "x-amz-server-side-encryption"
	headers := map[string]string{}
	if keyID != "" {
		method, headers[header+"-aws-kms-key-id"] = cmp.Or(method, "aws:kms"), keyID
	}
	switch lower := strings.ToLower(method); {
	case method == "":
	case lower == "aes256" && keyID != "":
		return nil, errs.New(errs.InvalidArgument, "", "the server-side encryption AES256 takes no KMS key").WithHint("use aws:kms, or omit the key")
	case lower == "aes256":
		headers[header] = "AES256"
	case lower == "aws:kms" || lower == "aws:kms:dsse":
		headers[header] = lower
	default:
		return nil, errs.New(errs.InvalidArgument, "", "unknown server-side encryption %q", method).WithHint("use AES256, aws:kms or aws:kms:dsse")
	}
	return headers, nil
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
