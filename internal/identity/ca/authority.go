package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
)

const (
	// File is the name of the authority in a credentials directory.
	File = "ca.key"
	// previousFile has the certificate of the CA before the last rotation. Nothing trusts it.
	previousFile = "ca.previous"

	lifetime = 10 * 365 * 24 * time.Hour
	// backdate lets a peer whose clock is behind accept a new certificate.
	backdate = 2 * time.Hour
)

// Authority signs certificates. It is immutable.
type Authority struct {
	key            crypto.Signer
	cert           *x509.Certificate
	previous, link *x509.Certificate // nil, except during a rotation
}

// New creates the authority of a trust domain. Error: InvalidArgument.
func New(domain string) (*Authority, error) {
	if err := layout.CheckName("trust domain", domain); err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "")
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		// The random part keeps the CAs of a rotation apart for verifiers that go by name.
		Subject:   pkix.Name{Organization: []string{domain}, CommonName: identity.CAPrefix + rand.Text()[:8]},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err := (&Authority{key: key, cert: template}).sign(template, key.Public())
	return &Authority{key: key, cert: cert}, err
}

// Parse parses what Encode returns. Error: InvalidArgument.
func Parse(text []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "")
	}
	certs, err := identity.ParseCertificates(text)
	if err != nil {
		return nil, err
	}
	if n := len(certs); n != 1 && n != 3 || !certs[0].IsCA || len(certs[0].Subject.Organization) != 1 {
		return nil, errs.New(errs.InvalidArgument, "", "the CA was not created by `strake ca init`")
	}
	a := &Authority{key: pair.PrivateKey.(crypto.Signer), cert: certs[0]}
	if len(certs) == 3 {
		a.previous, a.link = certs[1], certs[2]
	}
	return a, nil
}

// Load reads the authority in a directory. Errors: NotFound, PermissionDenied, InvalidArgument.
func Load(dir string) (a *Authority, err error) {
	text, err := identity.ReadSecret(filepath.Join(dir, File))
	if err == nil {
		a, err = Parse(text)
	}
	return a, errs.Wrap(err, "load the CA in %s", dir)
}

// Encode returns the authority, with its private key, as PEM text.
func (a *Authority) Encode() []byte {
	text := append(EncodeKey(a.key), a.Bundle()...)
	if a.Rotating() {
		text = append(text, identity.EncodeCertificates(a.link)...)
	}
	return text
}

// Save writes the authority into a directory.
func (a *Authority) Save(dir string) error {
	if a.Rotating() {
		if err := identity.WriteFile(filepath.Join(dir, previousFile), identity.EncodeCertificates(a.previous)); err != nil {
			return errs.Wrap(err, "save the CA")
		}
	}
	return errs.Wrap(identity.WriteFile(filepath.Join(dir, File), a.Encode()), "save the CA")
}

// MissedRotation reports whether the predecessor of the authority in a directory issued a certificate.
func MissedRotation(dir string, cert *x509.Certificate) bool {
	text, _ := os.ReadFile(filepath.Join(dir, previousFile)) // missing until the first rotation
	previous, err := identity.ParseCertificates(text)
	return err == nil && cert.CheckSignatureFrom(previous[0]) == nil
}

// Domain returns the trust domain of the certificates that the authority signs.
func (a *Authority) Domain() string { return a.cert.Subject.Organization[0] }

// Certificate returns the CA that signs.
func (a *Authority) Certificate() *x509.Certificate { return a.cert }

// Bundle returns the CAs that peers must trust, as PEM text. The one that signs comes first.
func (a *Authority) Bundle() []byte {
	if a.Rotating() {
		return identity.EncodeCertificates(a.cert, a.previous)
	}
	return identity.EncodeCertificates(a.cert)
}

// BundleWith is Bundle, followed by the outside CAs among those that are trusted now.
func (a *Authority) BundleWith(trusted []*x509.Certificate) []byte {
	return append(a.Bundle(), identity.EncodeCertificates(slices.DeleteFunc(slices.Clone(trusted), identity.BuiltIn)...)...)
}

// Rotating reports whether the previous CA is still trusted.
func (a *Authority) Rotating() bool { return a.previous != nil }

// Rotate returns an authority with a new key that still trusts a's. If a is rotating, it
// returns a.
func (a *Authority) Rotate() (*Authority, error) {
	if a.Rotating() {
		return a, nil
	}
	next, err := New(a.Domain())
	if err != nil {
		return nil, err
	}
	next.previous = a.cert
	next.link, err = a.sign(next.cert, next.key.Public())
	return next, err
}

// Finish returns the authority without the previous CA.
func (a *Authority) Finish() *Authority { return &Authority{key: a.key, cert: a.cert} }

func (a *Authority) sign(template *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key, a.key)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "sign a certificate")
	}
	return x509.ParseCertificate(der)
}

// NewKey generates a private key.
func NewKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// EncodeKey returns a private key as PEM text.
func EncodeKey(key crypto.Signer) []byte {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err) // crypto/x509 encodes every key that it generates or parses
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}
