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

	verbWrite  = "write"
	verbDelete = "delete"
)

// ErrMissing is the cause of an ErrNotFound for a missing object, as opposed to a missing bucket.
var ErrMissing = errors.New("there is no such object")

// ErrCold is the cause of the ErrConflict for an object that the store must restore before it can be read.
var ErrCold = errors.New("the object is in a cold storage class, such as Glacier")

// IsMissing reports whether an error says that an object does not exist.
func IsMissing(err error) bool { return errors.Is(err, ErrMissing) }

// retry repeats a request with randomized exponential delays while its failure may be transient.
func (b *Bucket) retry(ctx context.Context, verb, key string, request func(context.Context) error) error {
	backoff := task.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	var retryDeadline time.Time
	var renewed bool
	for n := 1; ; n++ {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := b.keys.renew(attempt, "")
		used := b.keys.current.Load()
		if err == nil {
			err = request(attempt)
		}
		cancel()
		if err == nil {
			b.reached.Store(true)
			return nil
		}
		if ctx.Err() != nil {
			return errs.Wrap(ctx.Err(), "%s %s", verb, b.URL(key))
		}
		if n == 1 {
			retryDeadline = time.Now().Add(cmp.Or(b.retryFor, defaultRetryFor))
		}
		failure := b.explain(verb, err)
		failure.Op = verb + " " + b.URL(key)
		// The reply to a HEAD has no error code, so only its status can show that the keys have expired.
		status := minio.ToErrorResponse(err).StatusCode
		rotated := status >= http.StatusBadRequest && status <= http.StatusForbidden && !renewed && b.keys.reload(ctx, used)
		renewed = renewed || rotated && b.keys.web != nil // renew only once, because a token service always returns new keys
		if !failure.Kind.Retryable() && !rotated || time.Now().After(retryDeadline) || n >= unreachableTries && isUnreachable(err) && !b.reached.Load() {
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
func (b *Bucket) explain(verb string, err error) *errs.Error {
	if explained, ok := err.(*errs.Error); ok {
		return explained
	}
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
	case "InvalidObjectState":
		return &errs.Error{Kind: errs.Conflict, Cause: ErrCold,
			Hint: "restore the objects in the store, as with `aws s3api restore-object`, and keep its lifecycle rules away from this prefix"}
	case "PathStyleRequestNotAllowed", "SecondLevelDomainForbidden", "VirtualHostDomainRequired":
		return errs.New(errs.InvalidArgument, "", "%s needs the bucket in the host name (%s)", b.endpoint, r.Code).
			WithHint("use --addressing-style virtual, or addressing_style = virtual in the profile")
	case "RequestTimeTooSkewed":
		return errs.New(errs.PermissionDenied, "", "this machine's clock differs too much from that of %s (%s)", b.endpoint, r.Code).WithHint("synchronize the clocks")
	case "QuotaExceeded", "XMinioAdminBucketQuotaExceeded":
		return errs.New(errs.NoSpace, "", "the quota at %s is used up (%s)", b.endpoint, r.Code).WithHint("raise the store's quota, or remove archives")
	case "ExpiredToken":
		return errs.New(errs.Unauthenticated, "", "%s rejected the credentials (%s): the session token has expired", b.endpoint, r.Code).
			WithHint("renew it; a running transfer picks up new keys from a credentials file, but not from the environment")
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken":
		return errs.New(errs.Unauthenticated, "", "%s rejected the credentials (%s)", b.endpoint, r.Code).
			WithHint("check the access key, the secret key and the session token")
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return errs.New(errs.InvalidArgument, "", "the bucket is in another region (%s)", cmp.Or(r.Region, r.Code)).WithHint("set --region or AWS_REGION")
	case "RequestTimeout", "IncompleteBody", "BadDigest", "ConditionalRequestConflict", "OperationAborted":
		return errs.New(errs.Unavailable, "", "%s answered %s", b.endpoint, r.Code)
	}
	switch status := r.StatusCode; {
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		return errs.New(errs.PermissionDenied, "", "%s denied access (%s)", b.endpoint, r.Code).WithHint("%s", deniedHint(verb))
	case status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests:
		return errs.New(errs.Overloaded, "", "%s keeps throttling requests (HTTP %d)", b.endpoint, status).WithHint("run the command again later")
	case status == http.StatusInsufficientStorage:
		return errs.New(errs.NoSpace, "", "%s is full", b.endpoint)
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
		return errs.New(errs.Unavailable, "", "%s keeps failing (HTTP %d, %s)", b.endpoint, status, r.Code).WithHint("run the command again later")
	}
	return errs.New(errs.InvalidArgument, "", "%s refused the request (%s): %.200q", b.endpoint, r.Code, r.Message)
}

func deniedHint(verb string) string {
	switch verb {
	case verbDelete:
		return "use keys that may delete objects, and check the bucket's object lock"
	case verbWrite:
		return "use keys that may write here; if the bucket's policy requires encryption, use --sse, or server_side_encryption in the profile"
	}
	return "check the credentials, the bucket's policy and this machine's clock"
}

func (b *Bucket) explainConnection(err error) *errs.Error {
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err // the operation names the URL
	}
	var certificate *tls.CertificateVerificationError
	if errors.As(err, &certificate) || errors.Is(err, http.ErrSchemeMismatch) {
		return errs.New(errs.InvalidArgument, "", "TLS with %s failed: %v", b.endpoint, err).
			WithHint("set AWS_CA_BUNDLE or the profile's ca_bundle for a private CA, or write http:// for a server without TLS")
	}
	return errs.New(errs.Unavailable, "", "the connection to %s failed: %v", b.endpoint, err).WithHint("check the endpoint and the network, then run the command again")
}
