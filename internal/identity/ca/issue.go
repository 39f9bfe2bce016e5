package ca

import (
	"cmp"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net"
	"net/url"
	"regexp"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
)

const (
	// DefaultLifetime is how long a certificate is valid unless its request says otherwise.
	DefaultLifetime = 90 * 24 * time.Hour
	minLifetime     = time.Minute
	maxHosts        = 16
)

var hostName = regexp.MustCompile(`^(\*\.)?[a-zA-Z0-9_-]{1,63}(\.[a-zA-Z0-9_-]{1,63}){0,9}$`)

// Request describes a certificate. The authority supplies the trust domain.
type Request struct {
	identity.Identity
	Hosts    []string      // the names and IP addresses that it is valid for; empty means any
	Lifetime time.Duration // 0 means DefaultLifetime
	Sponsor  []string      // see identity.Sponsor

	firstIssued time.Time // zero means now
}

// Requests returns r for each of a set of roles. The tenants go to the roles that have any.
func Requests(roles identity.Role, r Request) (list []Request) {
	const tenanted = identity.Client | identity.Node
	for _, role := range roles.Each() {
		one := r
		one.Role = role
		if roles&tenanted != 0 && role&tenanted == 0 {
			one.Tenants = nil
		}
		list = append(list, one)
	}
	return list
}

// Check refuses a request that Sign would refuse. Error: InvalidArgument.
func (a *Authority) Check(r Request) error {
	r.Domain = a.Domain()
	if r.Lifetime != 0 && (r.Lifetime < minLifetime || r.Lifetime > lifetime) {
		return errs.New(errs.InvalidArgument, "", "a certificate is valid for 1 minute to 3650 days, not %v", r.Lifetime)
	}
	if len(r.Hosts) > maxHosts {
		return errs.New(errs.InvalidArgument, "", "a certificate names at most %d hosts, not %d", maxHosts, len(r.Hosts))
	}
	for _, host := range r.Hosts {
		if net.ParseIP(host) == nil && !hostName.MatchString(host) {
			return errs.New(errs.InvalidArgument, "", "%q is not a host name or IP address", host).WithHint("leave out the port")
		}
	}
	if r.Ended(time.Now()) {
		return errs.New(errs.InvalidArgument, "", "the access of %s would have ended already, at %s", r.Identity, r.Until.UTC().Format(time.RFC3339))
	}
	return r.Identity.Check()
}

// Sign returns the contents of tls.crt for a key. Error: InvalidArgument.
func (a *Authority) Sign(r Request, key crypto.PublicKey) ([]byte, error) {
	if err := a.Check(r); err != nil {
		return nil, err
	}
	r.Domain = a.Domain()
	now := time.Now()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: r.Name, OrganizationalUnit: []string{r.Role.String()}}, URIs: []*url.URL{r.URI()},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(cmp.Or(r.Lifetime, DefaultLifetime)),
		BasicConstraintsValid: true, SerialNumber: newSerial(cmp.Or(r.firstIssued, now)), ExtraExtensions: []pkix.Extension{signatureUsage()},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	if r.Ended(template.NotAfter) {
		template.NotAfter = r.Until
	}
	for _, subject := range r.Sponsor {
		template.Subject.OrganizationalUnit = append(template.Subject.OrganizationalUnit, identity.SponsorPrefix+subject)
	}
	if len(r.Hosts) == 0 {
		r.Hosts = []string{identity.AnyHost}
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	cert, err := a.sign(template, key)
	if err != nil {
		return nil, err
	}
	if a.Rotating() {
		return identity.EncodeCertificates(cert, a.link), nil
	}
	return identity.EncodeCertificates(cert), nil
}

// signatureUsage is the key usage "digital signature". crypto/x509 would mark it as critical,
// and older releases of QEMU then demand key encipherment, which an ECDSA key must not have.
func signatureUsage() pkix.Extension {
	bits, _ := asn1.Marshal(asn1.BitString{Bytes: []byte{0x80}, BitLength: 1}) // a bit string always encodes
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 15}, Value: bits}
}

// Issue returns complete credentials, with a new key.
func (a *Authority) Issue(r Request) (identity.Files, error) {
	key, err := NewKey()
	if err != nil {
		return identity.Files{}, err
	}
	cert, err := a.Sign(r, key.Public())
	return identity.Files{CA: a.Bundle(), Cert: cert, Key: EncodeKey(key)}, err
}

// Renew signs a certificate again, from now. It does not verify it.
func (a *Authority) Renew(old *x509.Certificate) ([]byte, error) {
	id, err := identity.Of(old)
	if err != nil {
		return nil, err
	}
	if id.Domain != a.Domain() {
		return nil, errs.New(errs.InvalidArgument, "", "the certificate belongs to the trust domain %s, the CA to %s", id.Domain, a.Domain())
	}
	if id.Ended(time.Now()) {
		return nil, identity.ErrEnded(id)
	}
	if identity.Sponsor(old) != nil {
		return nil, errs.New(errs.PermissionDenied, "", "only the agent that got this certificate can replace it")
	}
	r := Request{Identity: id, firstIssued: FirstIssued(old), Hosts: hostsOf(old), Lifetime: min(lifetimeOf(old), lifetime)}
	return a.Sign(r, old.PublicKey)
}

// Signed reports whether the authority issued a certificate, now or before its rotation.
func (a *Authority) Signed(cert *x509.Certificate) bool {
	return cert.CheckSignatureFrom(a.cert) == nil || a.Rotating() && cert.CheckSignatureFrom(a.previous) == nil
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := append([]string{}, cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

func lifetimeOf(cert *x509.Certificate) time.Duration {
	return max(cert.NotAfter.Sub(cert.NotBefore)-backdate, minLifetime)
}

// Due reports whether a certificate should be renewed: a third of its lifetime has passed and its access
// outlasts it, or the signer, if it is known, is not the CA that issued it.
func Due(cert, signer *x509.Certificate) bool {
	id, _ := identity.Of(cert) // a certificate without an identity has no limits
	return time.Until(cert.NotAfter) < lifetimeOf(cert)/3*2 && !id.Ended(cert.NotAfter) || signer != nil && cert.CheckSignatureFrom(signer) != nil
}
