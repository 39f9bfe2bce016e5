package s3

import (
	"crypto/x509"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
	"golang.org/x/crypto/x509roots/fallback/bundle"

	"strake/internal/errs"
)

// maxIdleConnections exceeds the requests that one transfer has in flight.
const maxIdleConnections = 256

func newTransport(secure bool, caBundle string) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = maxIdleConnections
	switch config := transport.TLSClientConfig; {
	case !secure:
	case caBundle != "":
		pem, err := readSmallFile(caBundle)
		if err != nil {
			return nil, errs.As(err, errs.InvalidArgument, "read the CA bundle")
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errs.New(errs.InvalidArgument, "read the CA bundle "+caBundle, "no PEM certificate found")
		}
	case config.RootCAs == nil:
		system, _ := x509.SystemCertPool() // nil if it is unreadable
		config.RootCAs = orPublicRoots(system)
	}
	return transport, nil
}

// orPublicRoots returns the host's roots, or Mozilla's if it has none, as in the server image.
func orPublicRoots(system *x509.CertPool) *x509.CertPool {
	pool := x509.NewCertPool()
	if system != nil && !system.Equal(pool) {
		return system
	}
	for root := range bundle.Roots() {
		if cert, err := x509.ParseCertificate(root.Certificate); err == nil {
			pool.AddCertWithConstraint(cert, root.Constraint)
		}
	}
	return pool
}

func parseAddressingStyle(style string) (minio.BucketLookupType, error) {
	switch strings.ToLower(style) {
	case "", "auto":
		return minio.BucketLookupAuto, nil
	case "virtual":
		return minio.BucketLookupDNS, nil
	case "path":
		return minio.BucketLookupPath, nil
	}
	return 0, errs.New(errs.InvalidArgument, "", "unknown S3 addressing style %q", style).WithHint("use virtual, path or auto")
}
