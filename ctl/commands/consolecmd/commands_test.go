package consolecmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/console"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network/memnet"
)

const password = "correct horse battery"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func save(t *testing.T, text string, mode os.FileMode) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), mode))
	must(t, os.Chmod(path, mode))
	return path
}

func TestRefusalsNameTheirCause(t *testing.T) {
	good := save(t, password, 0o600)
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}, Network: memnet.New()}
	for _, c := range []struct {
		args string
		exit int
		want string
	}{
		{"--interval 10ms", 2, "must be from 1s"},
		{"--tls-cert a", 2, "together"},
		{"--listen :7480", 1, "needs TLS and a login"},
		{"--listen 0.0.0.0:7480 --password-file " + good, 1, "--tls-cert"},
		{"--listen 7480", 1, "missing port"},
		{"--listen http://127.0.0.1:7480", 1, "write HOST:PORT"},
		{"--password-file " + good + "-not", 1, "no such file"},
		{"--password-file " + save(t, "\n", 0o600), 1, "one line of 16"},
		{"--password-file " + save(t, password+"\nmore", 0o600), 1, "one line of 16"},
		{"--password-file " + save(t, password, 0o644), 1, "chmod 600"},
		{"--tls-cert " + good + " --tls-key " + good, 1, "load the console's certificate"},
	} {
		var out bytes.Buffer
		if exit := program.Main(strings.Fields("console --credentials none "+c.args), &out, &out); exit != c.exit || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s", c.args, exit, c.exit, c.want, &out)
		}
	}
}

func TestThePasswordIsReadHoweverItWasSaved(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split(password+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{password, password + "\n", "\ufeff" + password + "\r\n\r\n", "\n " + password + " ", utf16} {
		if got, err := readPassword(&cli.App{}, save(t, text, 0o600)); got != password || err != nil {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestLoginOverTLSWithARenewedCertificate(t *testing.T) {
	n, authority := memnet.New(), identitytest.New(t, nil)
	dir := authority.Dir(identity.Monitor, "first")
	cfg := console.Config{Listen: "192.0.2.1:7480", Interval: time.Second, Logger: slog.New(slog.DiscardHandler),
		Cell: client.Config{Addresses: n.Reserve(), Network: n, Credentials: &client.Credentials{}}}
	files := secretFiles{filepath.Join(dir, identity.CertFile), filepath.Join(dir, identity.KeyFile), save(t, password, 0o600)}
	must(t, files.load(&cli.App{}, &cfg))
	c, err := console.Start(t.Context(), cfg)
	must(t, err)
	defer c.Close()

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.Bundle())
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: identity.AnyHost},
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return n.Dial(ctx, addr) }}}
	check := func(given string, status int, certificate string) {
		t.Helper()
		request, err := http.NewRequest("GET", c.URL(), nil)
		must(t, err)
		if given != "" {
			request.SetBasicAuth("anyone", given)
		}
		r, err := browser.Do(request)
		must(t, err)
		r.Body.Close()
		if name := r.TLS.PeerCertificates[0].Subject.CommonName; r.StatusCode != status || name != certificate {
			t.Errorf("password %q: %s from %s, want %d from %s", given, r.Status, name, status, certificate)
		}
	}
	check("", http.StatusUnauthorized, "first")
	check(password+"!", http.StatusUnauthorized, "first")
	check(password, http.StatusOK, "first")
	must(t, os.RemoveAll(dir))
	check(password, http.StatusOK, "first")
	must(t, os.Rename(authority.Dir(identity.Monitor, "second"), dir))
	check(password, http.StatusOK, "second")
}
