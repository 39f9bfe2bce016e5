package s3

import (
	"crypto/x509"
	"testing"
)

func TestPublicRootsServeOnlyAHostWithoutAny(t *testing.T) {
	empty := x509.NewCertPool()
	public := orPublicRoots(empty)
	if public.Equal(empty) || !orPublicRoots(nil).Equal(public) || orPublicRoots(public) != public {
		t.Error("want the built-in roots exactly if the host has none")
	}
}
