package s3

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"strake/internal/errs"
)

// webIdentity exchanges a token from a file for temporary keys, as Kubernetes service accounts do.
type webIdentity struct {
	tokenFile string

	mu      sync.Mutex // held during an exchange, so that concurrent requests share it
	service credentials.STSWebIdentity
	keys    credentials.Value
	status  statusRecorder
}

// statusRecorder remembers the status of the last response, which the token service's client does not return.
type statusRecorder struct {
	http.RoundTripper
	last int // 0 means there was no response
}

// RoundTrip implements http.RoundTripper.
func (s *statusRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.RoundTripper.RoundTrip(r)
	if err == nil {
		s.last = response.StatusCode
	}
	return response, err
}

// isTransient reports whether the status says that the service has a fault or is busy. Not every service says so in its error.
func (s *statusRecorder) isTransient() bool {
	return s.last >= http.StatusInternalServerError || s.last == http.StatusTooManyRequests || s.last == http.StatusRequestTimeout
}

// newWebIdentity sends the token only to the configured service, or else to the store's own token service.
func newWebIdentity(s settings, store string) (*webIdentity, error) {
	service := s[stsEndpoint]
	if service == "" {
		service = store
		if strings.HasSuffix(store, ".amazonaws.com") {
			service = "https://sts." + s["region"] + ".amazonaws.com"
		}
	}
	u, err := ParseEndpoint(service)
	if err != nil {
		return nil, errs.Wrap(err, "use the STS endpoint")
	}
	transport, err := newTransport(u.Scheme == "https", s["ca_bundle"])
	if err != nil {
		return nil, err
	}
	transport.DisableKeepAlives = true
	w := &webIdentity{tokenFile: s[tokenFile], status: statusRecorder{RoundTripper: transport}}
	w.service = credentials.STSWebIdentity{STSEndpoint: u.String(), RoleARN: s[roleARN], GetWebIDTokenExpiry: w.readToken,
		Client: &http.Client{Transport: &w.status, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	return w, nil
}

// readToken reads the file each time, because Kubernetes rotates it.
func (w *webIdentity) readToken() (*credentials.WebIdentityToken, error) {
	text, err := readSmallFile(w.tokenFile)
	if err != nil {
		return nil, &errs.Error{Kind: errs.Unauthenticated, Message: "cannot read the web identity token", Cause: err}
	}
	return &credentials.WebIdentityToken{Token: strings.Trim(string(text), "\ufeff \t\r\n")}, nil
}

// get returns the keys, and renews them before they expire or if they are the refused ones.
func (w *webIdentity) get(ctx context.Context, refused string) (credentials.Value, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.keys.AccessKeyID != "" && w.keys.SessionToken != refused && !w.service.IsExpired() {
		return w.keys, nil
	}
	w.status.last = 0
	keys, err := w.service.RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
	var refusal credentials.ErrorResponse
	switch {
	case err == nil && keys.AccessKeyID != "":
		w.keys = keys
		return keys, nil
	case errs.KindOf(err) == errs.Unauthenticated:
		return keys, err
	case w.status.isTransient():
	case errors.As(err, &refusal) && refusal.STSError.Type != "Receiver" && refusal.STSError.Code != "Throttling" && refusal.STSError.Code != "IDPCommunicationError":
		return keys, errs.New(errs.Unauthenticated, "", "%s rejected the web identity token (%s)", w.service.STSEndpoint, refusal.STSError.Code).
			WithHint("check the role, its trust policy, and the audience of %s", w.tokenFile)
	}
	return keys, &errs.Error{Kind: errs.Unavailable, Message: w.service.STSEndpoint + " gave no keys for the web identity token", Cause: err,
		Hint: "check AWS_ENDPOINT_URL_STS, or the profile's sts_endpoint_url"}
}
