package identity_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/identity/identitytest"
)

// crl returns a CRL in DER that lists a certificate.
func (by outside) crl(t *testing.T, revoked outside) []byte {
	issuer := *by.cert
	issuer.KeyUsage = x509.KeyUsageCRLSign
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: revoked.cert.SerialNumber, RevocationTime: time.Now()}}}, &issuer, by.key)
	must(t, err)
	return der
}

func TestRevocationsApplyAsPeopleWriteThem(t *testing.T) {
	root := outside{}.sign(t, "", -time.Hour, time.Hour)
	issuer, own := root.sign(t, "", -time.Hour, time.Hour), root.sign(t, "spiffe://prod/meta/m", -time.Hour, time.Hour)
	alice := issuer.sign(t, "spiffe://prod/client/alice/lab", -time.Hour, time.Hour)
	cas, der := identity.EncodeCertificates(root.cert), issuer.crl(t, alice)
	crl := string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
	for what, file := range map[string][2]string{
		"capitals":          {"revoked", "Client/Alice# has left\r\n# meta/m"},
		"a key in capitals": {"revoked", strings.ToUpper(identity.KeyID(alice.cert))},
		"a URI":             {"revoked", "nonsense, spiffe://prod/client/alice/lab"},
		"UTF-16":            {"revoked", "\xff\xfe" + strings.Join(strings.Split("client/alice\r\n", ""), "\x00") + "\x00"},
		"a CRL":             {"revoked", strings.ReplaceAll(crl, "\n", "\r\n")},
		"a CRL in DER":      {"revoked", string(der)},
		"a CRL with the CA": {"ca.crt", string(cas) + crl},
		"a CRL of its own":  {"ca-crl.pem", crl},
		"a revoked issuer":  {"ca.crl", string(root.crl(t, issuer))},
	} {
		dir := t.TempDir()
		must(t, identity.Files{CA: cas, Cert: identity.EncodeCertificates(own.cert), Key: ca.EncodeKey(own.key)}.Write(dir))
		c, err := identity.Load(dir)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o600))
		c.Revoke([]string{"admin/thief"}) // neither of these may undo it
		must(t, c.Update(identity.Files{CA: cas}))
		c, err = identity.Load(dir)
		must(t, err)
		if _, err := c.Verify([]*x509.Certificate{alice.cert, issuer.cert}, x509.ExtKeyUsageClientAuth); !strings.Contains(fmt.Sprint(err), "revoked") {
			t.Errorf("%s: got %v", what, err)
		}
		if _, err := c.Verify([]*x509.Certificate{own.cert}, x509.ExtKeyUsageClientAuth); err != nil || !c.IsRevoked("admin/thief") {
			t.Errorf("%s: the cell's revocation is lost, or another certificate is refused: %v", what, err)
		}
		if err := c.Ignored(); (err != nil) != (what == "a URI") {
			t.Errorf("%s: ignored %v", what, err)
		}
	}
}

func TestErrorsNameWhatIsWrongWithTheFiles(t *testing.T) {
	root := outside{}.sign(t, "", -time.Hour, time.Hour)
	own := root.sign(t, "", -time.Hour, time.Hour).sign(t, "spiffe://prod/admin/a", -time.Hour, time.Hour)
	files := identity.Files{CA: identity.EncodeCertificates(root.cert), Cert: identity.EncodeCertificates(own.cert), Key: ca.EncodeKey(own.key)}
	c, err := identity.New(files)
	must(t, err)
	if _, err := c.Verify([]*x509.Certificate{own.cert}, x509.ExtKeyUsageClientAuth); !strings.Contains(errs.HintOf(err), "intermediate") {
		t.Errorf("without the intermediate: %v, with the hint %q", err, errs.HintOf(err))
	}
	files.Key = pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")})
	if _, err := identity.New(files); !strings.Contains(fmt.Sprint(err), "encrypted") {
		t.Errorf("with an encrypted key: %v", err)
	}
}

// QEMU 7.2.18 refuses a critical key usage that lacks key encipherment.
func TestTheKeyUsageIsNotCritical(t *testing.T) {
	leaf := identitytest.New(t, nil).Policy(identity.Client, "vm", "lab").Credentials.Leaf()
	for _, e := range leaf.Extensions {
		if e.Id.String() == "2.5.29.15" && e.Critical || leaf.KeyUsage != x509.KeyUsageDigitalSignature {
			t.Errorf("key usage %b, in %+v", leaf.KeyUsage, e)
		}
	}
}
