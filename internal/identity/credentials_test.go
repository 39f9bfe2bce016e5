package identity_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/identity/identitytest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWhoActsForWhichTenant(t *testing.T) {
	for uri, want := range map[string]string{
		"spiffe://c/admin/a": "yes", "spiffe://c/chunk/a": "yes", "spiffe://c/monitor/a": "no",
		"spiffe://c/client/a/acme": "yes", "spiffe://c/client/acme/other": "no",
		"spiffe://c/node/a/other/acme": "yes", "spiffe://c/node/a/acme2": "no", "spiffe://c/node/a/_all": "yes",
		"spiffe://c/client/a/_all": "invalid", "spiffe://c/client/a/acme/other": "invalid", "spiffe://c/node/a": "invalid",
		"spiffe://c/insecure/a": "invalid", "spiffe://c/admin/a/acme": "invalid", "spiffe://c/admin/": "invalid",
		"https://c/admin/a": "invalid", "spiffe://c/client/../admin/a": "invalid", "spiffe://c/admin/a?x": "invalid",
	} {
		id, err := identity.Parse(uri)
		got := map[bool]string{true: "yes", false: "no"}[id.ActsFor("acme")]
		if err != nil && got == "no" {
			got = "invalid"
		}
		if got != want {
			t.Errorf("%s: %s (%v), want %s", uri, got, err, want)
		}
	}
}

// outside is a certificate that strake's CA did not make.
type outside struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// sign makes a CA if uri is empty. The zero outside signs a root.
func (by outside) sign(t *testing.T, uri string, from, until time.Duration) outside {
	key, err := ca.NewKey()
	must(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()}, IsCA: uri == "", BasicConstraintsValid: true,
		NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(until)}
	if u, _ := url.Parse(uri); uri != "" {
		template.URIs = []*url.URL{u}
	}
	if by.cert == nil {
		by = outside{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	must(t, err)
	cert, err := x509.ParseCertificate(der)
	must(t, err)
	return outside{cert, key}
}

func TestAnOutsideCAWithAnIntermediate(t *testing.T) {
	const day = 24 * time.Hour
	root := outside{}.sign(t, "", -day, day)
	issuer := root.sign(t, "", -day, day)
	own := issuer.sign(t, "spiffe://prod/meta/m", -day, day)
	c, err := identity.New(identity.Files{CA: identity.EncodeCertificates(root.cert), Cert: identity.EncodeCertificates(own.cert, issuer.cert),
		Key: ca.EncodeKey(own.key), Revoked: []byte("admin/thief\r\n")})
	must(t, err)
	for want, peer := range map[string]outside{
		"":                  issuer.sign(t, "spiffe://prod/admin/a", -day, day),
		"trust domain test": issuer.sign(t, "spiffe://test/admin/a", -day, day),
		"expired":           issuer.sign(t, "spiffe://prod/admin/a", -day, -time.Hour),
		"not valid until":   issuer.sign(t, "spiffe://prod/admin/a", time.Hour, day),
		"unknown role":      issuer.sign(t, "spiffe://prod/root/a", -day, day),
		"0 URI SANs":        issuer,
		"revoked":           issuer.sign(t, "spiffe://prod/admin/thief", -day, day),
		"trusted CA":        own.sign(t, "spiffe://prod/admin/a", -day, day),
	} {
		_, err := c.Verify([]*x509.Certificate{peer.cert, issuer.cert, own.cert}, x509.ExtKeyUsageClientAuth)
		if (err == nil) != (want == "") || err != nil && (!errors.Is(err, errs.Unauthenticated) || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTheHintForARevokedCertificateSaysWhetherItsNameCanStay(t *testing.T) {
	c := identitytest.New(t, nil).Policy(identity.Admin, "a").Credentials
	for _, step := range [][2]string{{identity.KeyID(c.Leaf()), "under the same or a new name"}, {"admin/a", "under a new name"}} {
		must(t, c.Update(identity.Files{Revoked: []byte(step[0])}))
		_, err := c.Verify([]*x509.Certificate{c.Leaf()}, x509.ExtKeyUsageClientAuth)
		if !strings.Contains(errs.HintOf(err), step[1]) {
			t.Errorf("%s revoked: %v, with the hint %q", step[0], err, errs.HintOf(err))
		}
	}
}

func TestANewCertificateWorksWithAClockAnHourOff(t *testing.T) {
	c := identitytest.New(t, nil).Policy(identity.Admin, "a").Credentials
	for _, off := range []time.Duration{-time.Hour, time.Hour} {
		if _, err := c.VerifyAt([]*x509.Certificate{c.Leaf()}, x509.ExtKeyUsageClientAuth, time.Now().Add(off)); err != nil {
			t.Errorf("%v: %v", off, err)
		}
	}
}

func TestAKeyThatOthersCanReadIsRefused(t *testing.T) {
	dir := identitytest.New(t, nil).Dir(identity.Admin, "a")
	for mode, ok := range map[os.FileMode]bool{0o600: true, 0o400: true, 0o440: os.Geteuid() == 0, 0o660: false, 0o604: false, 0o644: false} {
		must(t, os.Chmod(filepath.Join(dir, identity.KeyFile), mode))
		if _, err := identity.Load(dir); (err == nil) != ok || !ok && !strings.HasPrefix(errs.HintOf(err), "chmod 600") {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}

func TestChangedFilesApplyWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cell := identitytest.New(t, nil)
		dir := cell.Dir(identity.Admin, "old")
		c, err := identity.Load(dir)
		must(t, err)
		next, err := identity.ReadFiles(cell.Dir(identity.Admin, "new"))
		must(t, err)
		asSavedOnWindows := func(b []byte) []byte {
			return append([]byte("\ufeff"), bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n"))...)
		}

		must(t, identity.Files{Key: asSavedOnWindows(next.Key)}.Write(dir))
		if err := c.Reload(); err == nil || c.Identity().Name != "old" {
			t.Errorf("halfway: %v, %s", err, c.Identity())
		}
		must(t, identity.Files{Cert: asSavedOnWindows(next.Cert)}.Write(dir))
		time.Sleep(time.Second)
		if got := c.Certificate().Leaf.Subject.CommonName; got != "new" {
			t.Errorf("a handshake uses %s", got)
		}
	})
}
