package s3

import (
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"strake/internal/errs"
)

const scheme = "s3://"

// URL is a parsed s3://BUCKET[/KEY]. The key is taken literally, without percent-decoding.
type URL struct{ Bucket, Key string }

// IsURL reports whether a text is meant as an S3 URL.
func IsURL(text string) bool {
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(text)), scheme)
}

// ParseURL parses s3://BUCKET[/KEY]. Error: ErrInvalidArgument.
func ParseURL(text string) (URL, error) {
	if !IsURL(text) {
		return URL{}, errs.New(errs.InvalidArgument, "", "%q is not an S3 URL", text).
			WithHint("write s3://BUCKET/PREFIX, and name the server with --endpoint or AWS_ENDPOINT_URL")
	}
	bucket, key, _ := strings.Cut(strings.TrimSpace(text)[len(scheme):], "/")
	if err := s3utils.CheckValidBucketName(bucket); err != nil || strings.Contains(bucket, ":") {
		// The text is not quoted, because it may hold a password.
		return URL{}, errs.New(errs.InvalidArgument, "", "the S3 URL has no valid bucket name").
			WithHint("write s3://BUCKET/PREFIX; a bucket name has 3 to 63 letters, digits, dots and hyphens, and the server goes into --endpoint")
	}
	return URL{bucket, strings.TrimLeft(key, "/")}, nil
}

// String returns the URL's text.
func (u URL) String() string { return scheme + u.Bucket + "/" + u.Key }

// Dir returns the URL as a directory: its key is empty, or ends in one slash.
func (u URL) Dir() URL {
	u.Key = strings.TrimRight(u.Key, "/")
	if u.Key != "" {
		u.Key += "/"
	}
	return u
}
