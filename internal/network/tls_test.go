package network_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/skiptest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve answers each connection's first byte with the peer's identity. It admits a peer that
// sends '!', and reads on until the connection ends.
func serve(t *testing.T, p network.Policy, addr string, protocol network.Protocol) string {
	l, err := p.ListenFor(t.Context(), addr, network.Port{Protocol: protocol})
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				first := make([]byte, 1)
				if _, _ = c.Read(first); first[0] == '!' {
					network.Admit(c)
					peer, _ := p.Peer(c)
					_, _ = io.WriteString(c, peer.String()+"\n")
				}
				_, _ = io.Copy(io.Discard, c)
			}()
		}
	}()
	return l.Addr().String()
}

func greet(c net.Conn) (string, error) {
	_, _ = io.WriteString(c, "!") // the read fails too
	reply := make([]byte, 100)
	n, err := c.Read(reply)
	return strings.TrimSpace(string(reply[:n])), err
}

// seenAs returns who a chunk server takes the policy's owner for, or "refused".
func seenAs(t *testing.T, p network.Policy, addr string) string {
	c, err := p.DialServer(t.Context(), addr, identity.Chunk)
	if err != nil {
		return "refused"
	}
	defer c.Close()
	if who, err := greet(c); err == nil {
		return who
	}
	return "refused"
}

func TestDialersCheckTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		cell := identitytest.New(t, n)
		chunk := func(hosts ...string) network.Policy {
			return cell.PolicyFor(ca.Request{Identity: identity.Identity{Role: identity.Chunk, Name: "c"}, Hosts: hosts, Lifetime: time.Hour})
		}
		expired := chunk()
		time.Sleep(2 * time.Hour)
		for want, server := range map[string]network.Policy{
			"":                           chunk("10.0.0.1"),
			"not valid for the host":     chunk("10.0.0.2", "other.example"),
			"its role should be chunk":   cell.Policy(identity.Client, "c", "acme"),
			"not signed by a trusted CA": identitytest.New(t, n).Policy(identity.Chunk, "c"),
			"expired at":                 expired,
		} {
			c, err := cell.Policy(identity.Admin, "a").DialServer(t.Context(), serve(t, server, "10.0.0.1:0", network.Private), identity.Chunk)
			if err == nil {
				c.Close()
			}
			if (err == nil) != (want == "") || err != nil && (!errors.Is(err, errs.Unauthenticated) || !strings.Contains(err.Error(), want)) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestPlaintextNeedsTheInsecureFlagAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		cell := identitytest.New(t, n)
		stages := func(role identity.Role) []network.Policy { // of a move to TLS
			mixed := cell.Policy(role, "x")
			mixed.Insecure = true
			return []network.Policy{{Network: n, Insecure: true}, mixed, cell.Policy(role, "x")}
		}
		for i, want := range []string{"insecure insecure refused", "insecure admin/x admin/x", "refused admin/x admin/x"} {
			addr := serve(t, stages(identity.Chunk)[i], "10.0.0.1:0", network.Private)
			var got []string
			for _, client := range stages(identity.Admin) {
				got = append(got, seenAs(t, client, addr))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("a server at stage %d sees %v, want %s", i, got, want)
			}
		}
	})
}

func TestListenersCheckTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		cell := identitytest.New(t, n)
		good, foreign := cell.Policy(identity.Admin, "a").Credentials.Certificate(), identitytest.New(t, n).Policy(identity.Admin, "a").Credentials.Certificate()
		stolen := &tls.Certificate{Certificate: good.Certificate, PrivateKey: foreign.PrivateKey}
		for _, c := range []struct {
			cert            *tls.Certificate
			version         uint16
			private, public string
		}{
			{good, tls.VersionTLS13, "admin/a", "admin/a"},
			{good, tls.VersionTLS12, "", ""},
			{stolen, tls.VersionTLS13, "", ""},
			{foreign, tls.VersionTLS13, "", "anonymous"},
			{&tls.Certificate{}, tls.VersionTLS13, "", "anonymous"},
		} {
			for protocol, want := range map[network.Protocol]string{network.Private: c.private, network.Public: c.public} {
				raw, err := n.Dial(t.Context(), serve(t, cell.Policy(identity.Chunk, "c"), "10.0.0.1:0", protocol))
				must(t, err)
				got, err := greet(tls.Client(raw, &tls.Config{InsecureSkipVerify: true, MaxVersion: c.version,
					GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.cert, nil }}))
				if raw.Close(); got != want {
					t.Errorf("protocol %d: seen as %q (%v), want %q", protocol, got, err, want)
				}
			}
		}
	})
}

func TestATokenPinsTheCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		cell := identitytest.New(t, n)
		joiner := network.Policy{Network: n, Pin: identity.KeyID(cell.Certificate())}
		// The impostor presents the real CA's certificate beside its own.
		files, err := identitytest.New(t, n).Issue(ca.Request{Identity: identity.Identity{Role: identity.Chunk, Name: "c"}})
		must(t, err)
		files.CA = cell.Bundle()
		impostor, err := identity.New(files)
		must(t, err)
		for want, server := range map[string]network.Policy{"anonymous": cell.Policy(identity.Chunk, "c"), "refused": {Network: n, Credentials: impostor}} {
			if got := seenAs(t, joiner, serve(t, server, "10.0.0.1:0", network.Public)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestOpenSSLConnects(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		skiptest.Missing(t, "openssl is not installed")
	}
	cell := identitytest.New(t, nil)
	addr, dir := serve(t, cell.Policy(identity.Chunk, "c"), "127.0.0.1:0", network.Private), cell.Dir(identity.Admin, "a")
	connect := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), "openssl", append([]string{"s_client", "-connect", addr, "-quiet", "-verify_return_error",
			"-verify_hostname", identity.AnyHost, "-CAfile", filepath.Join(dir, identity.CAFile)}, args...)...)
		cmd.Stdin = strings.NewReader("!")
		out, err := cmd.StdoutPipe()
		must(t, errors.Join(err, cmd.Start()))
		reply := make([]byte, 100)
		n, _ := out.Read(reply)
		_, _ = cmd.Process.Kill(), cmd.Wait()
		return string(reply[:n])
	}
	own := []string{"-cert", filepath.Join(dir, identity.CertFile), "-key", filepath.Join(dir, identity.KeyFile)}
	if got := connect(own...); got != "admin/a\n" {
		t.Errorf("with a certificate: %q", got)
	}
	if got := connect() + connect(append(own, "-tls1_2")...); got != "" {
		t.Errorf("without a certificate, or with TLS 1.2: %q", got)
	}
}
