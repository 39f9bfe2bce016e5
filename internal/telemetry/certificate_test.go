package telemetry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network/memnet"
)

func TestMetricsBeyondLoopbackNeedACertificate(t *testing.T) {
	n := memnet.New()
	cell := identitytest.New(t, n)
	server := cell.Policy(identity.Chunk, "c")
	e, err := Listen(t.Context(), server, "10.0.0.1:9410", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	roots := x509.NewCertPool()
	roots.AddCert(cell.Certificate())
	get := func(url string, own *tls.Certificate) string {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
			DialContext:     func(ctx context.Context, _, addr string) (net.Conn, error) { return n.Dial(ctx, addr) },
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: identity.AnyHost, Certificates: []tls.Certificate{*own}}}}
		reply, err := client.Get(url)
		if err != nil {
			return "refused"
		}
		defer reply.Body.Close()
		body, _ := io.ReadAll(reply.Body)
		return string(body)
	}
	monitor := cell.Policy(identity.Monitor, "p").Credentials.Certificate()
	expiry := fmt.Sprintf(`strake_certificate_expiry_timestamp_seconds{certificate="own"} %g`, float64(server.Credentials.Leaf().NotAfter.Unix()))
	for _, c := range [][2]string{
		{get(e.URL(), monitor), expiry},
		{get(e.URL(), cell.Policy(identity.Client, "a", "acme").Credentials.Certificate()), "the role admin or monitor"},
		{get(e.URL(), &tls.Certificate{}), "refused"},
		{get("http://"+e.Address()+"/metrics", monitor), "refused"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("got %.200q, want %q", c[0], c[1])
		}
	}
}
