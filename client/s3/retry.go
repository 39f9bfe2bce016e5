package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"strake/internal/errs"
	"strake/internal/task"
)

const (
	defaultRetryFor = time.Minute
	// attemptTimeout ends a request whose connection has stalled. Requests carry at most about 8 MiB.
	attemptTimeout = 5 * time.Minute
	// unreachableTries limits the attempts on an endpoint that has never answered, which is probably mistyped.
	unreachableTries = 4

	codeChanged = "PreconditionFailed"
)

// ErrMissing is the cause of the ErrNotFound for an object, as opposed to that for a bucket.
var ErrMissing = errors.New("there is no such object")

// IsMissing reports whether an error says that an object does not exist.
func IsMissing(err error) bool { return errors.Is(err, ErrMissing) }

// retry repeats a request with randomized exponential delays while its failure may pass.
func (b *Bucket) retry(ctx context.Context, verb, key string, request func(context.Context) error) error {
	backoff := task.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	var giveUp time.Time
	for n := 1; ; n++ {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := request(attempt)
		cancel()
		if err == nil {
			b.reached.Store(true)
			return nil
		}
		if ctx.Err() != nil {
			return errs.Wrap(ctx.Err(), "%s %s", verb, b.URL(key))
		}
		if n == 1 {
			giveUp = time.Now().Add(cmp.Or(b.retryFor, defaultRetryFor))
		}
		failure := b.explain(err)
		failure.Op = verb + " " + b.URL(key)
		if !failure.Kind.Retryable() || time.Now().After(giveUp) || n >= unreachableTries && isUnreachable(err) && !b.reached.Load() {
			return failure
		}
		delay := backoff.Delay(n) / 2
		_ = task.Real.Sleep(ctx, delay+rand.N(delay)) // the next attempt notices a canceled context
	}
}

func isUnreachable(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns) || errors.Is(err, syscall.ECONNREFUSED)
}

// explain gives an error its kind and hint. It leaves out the store's message about credentials,
// which may quote them.
func (b *Bucket) explain(err error) *errs.Error {
	var r minio.ErrorResponse
	if !errors.As(err, &r) {
		return b.explainConnection(err)
	}
	switch r.Code {
	case "NoSuchKey":
		return &errs.Error{Kind: errs.NotFound, Cause: ErrMissing}
	case "NoSuchBucket":
		return errs.New(errs.NotFound, "", "%s has no bucket %s", b.endpoint, b.name).WithHint("create the bucket, or check its name and the endpoint")
	case codeChanged:
		return errs.New(errs.Conflict, "", "the object has changed").WithHint("stop the program that writes it, then run the command again")
	case "InvalidRange":
		return errs.New(errs.Corrupt, "", "the object is truncated")
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return errs.New(errs.Unauthenticated, "", "%s rejected the credentials (%s)", b.endpoint, r.Code).
			WithHint("check the access key, the secret key and the session token")
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return errs.New(errs.InvalidArgument, "", "the bucket is in another region (%s)", cmp.Or(r.Region, r.Code)).WithHint("set --region or AWS_REGION")
	case "RequestTimeout", "IncompleteBody", "BadDigest", "ConditionalRequestConflict", "OperationAborted":
		return errs.New(errs.Unavailable, "", "%s answered %s", b.endpoint, r.Code)
	}
	switch status := r.StatusCode; {
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		return errs.New(errs.PermissionDenied, "", "%s denied access (%s)", b.endpoint, r.Code).
			WithHint("check the credentials, the bucket's policy and this machine's clock")
	case status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests:
		return errs.New(errs.Overloaded, "", "%s keeps throttling requests (HTTP %d)", b.endpoint, status).WithHint("run the command again later")
	case status == http.StatusInsufficientStorage:
		return errs.New(errs.NoSpace, "", "%s is full", b.endpoint)
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
		return errs.New(errs.Unavailable, "", "%s keeps failing (HTTP %d, %s)", b.endpoint, status, r.Code).WithHint("run the command again later")
	}
	return errs.New(errs.InvalidArgument, "", "%s refused the request (%s): %.200q", b.endpoint, r.Code, r.Message)
}

func (b *Bucket) explainConnection(err error) *errs.Error {
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err // the operation names the URL
	}
	var certificate *tls.CertificateVerificationError
	if errors.As(err, &certificate) || errors.Is(err, http.ErrSchemeMismatch) {
		return errs.New(errs.InvalidArgument, "", "TLS with %s failed: %v", b.endpoint, err).
			WithHint("set AWS_CA_BUNDLE for a private CA, or write http:// for a server without TLS")
	}
	return errs.New(errs.Unavailable, "", "the connection to %s failed: %v", b.endpoint, err).WithHint("check the endpoint and the network, then run the command again")
}
