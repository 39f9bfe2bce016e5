package identity

import (
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
)

// Peer is a verified certificate.
type Peer struct {
	Identity
	// Chains lead from the certificate to a trusted CA. A peer without TLS has none.
	Chains [][]*x509.Certificate
}

// Leaf returns the peer's certificate, or nil.
func (p Peer) Leaf() *x509.Certificate {
	if len(p.Chains) == 0 {
		return nil
	}
	return p.Chains[0][0]
}

// Verify checks the certificates that a peer presented, its own first. The caller must know
// that the peer holds the key. Error: Unauthenticated.
func (c *Credentials) Verify(presented []*x509.Certificate, usage x509.ExtKeyUsage) (Peer, error) {
	return c.VerifyAt(presented, usage, time.Now())
}

// VerifyAt is Verify with the validity periods judged at another time.
func (c *Credentials) VerifyAt(presented []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) (Peer, error) {
	if len(presented) == 0 {
		return Peer{}, errs.New(errs.Unauthenticated, "", noCertificate).WithHint(hintLogin)
	}
	l := c.current.Load()
	peer, err := verify(presented, l.roots, usage, now)
	if err != nil {
		if was, ok := verifyBeforeItsEnd(presented, l.roots, usage, now); ok && was.Domain == l.id.Domain {
			err = lapse{err, was}
		}
		return Peer{}, err
	}
	if peer.Domain != l.id.Domain {
		return Peer{}, refuse(peer.Identity, "belongs to the trust domain %s, not %s", peer.Domain, l.id.Domain).WithHint(hintCell)
	}
	if err := c.stillTrusted(peer); err != nil {
		return Peer{}, lapse{err, peer}
	}
	return peer, nil
}

// lapse is the refusal of a certificate that a trusted CA has signed, but that is revoked or has ended.
type lapse struct {
	error
	holder Peer
}

func (l lapse) Unwrap() error { return l.error }

// LapsedHolder returns the peer that Verify has refused, if its certificate is genuine but is revoked or has ended.
// The result is only for audit records, and grants no access.
func LapsedHolder(refusal error) (Peer, bool) {
	var l lapse
	ok := errors.As(refusal, &l)
	return l.holder, ok
}

// verifyBeforeItsEnd checks a certificate that has expired, or whose access has ended, as of its last second.
func verifyBeforeItsEnd(presented []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) (Peer, bool) {
	end := presented[0].NotAfter
	if id, err := Of(presented[0]); err == nil && id.Ended(end) {
		end = id.Until
	}
	if now.Before(end) {
		return Peer{}, false
	}
	peer, err := verify(presented, roots, usage, end.Add(-time.Second))
	return peer, err == nil
}

// VerifyPinned checks a server's certificates against the one among them that has a key ID.
// It is for a peer that has only a join token. Error: Unauthenticated.
func VerifyPinned(presented []*x509.Certificate, keyID string) (Peer, error) {
	i := slices.IndexFunc(presented, func(cert *x509.Certificate) bool { return KeyID(cert) == keyID })
	if i < 0 {
		return Peer{}, errs.New(errs.Unauthenticated, "", "the server does not have the CA that the token names").WithHint("the token is for another cell, or older than the CA")
	}
	roots := x509.NewCertPool()
	roots.AddCert(presented[i])
	return verify(presented, roots, x509.ExtKeyUsageServerAuth, time.Now())
}

func verify(presented []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) (Peer, error) {
	leaf := presented[0]
	id, err := Of(leaf)
	if err != nil {
		return Peer{}, errs.As(err, errs.Unauthenticated, "")
	}
	if id.Ended(now) {
		return Peer{}, ErrEnded(id)
	}
	options := x509.VerifyOptions{CurrentTime: now, Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, cert := range presented[1:] {
		options.Intermediates.AddCert(cert)
	}
	chains, err := leaf.Verify(options)
	if err != nil {
		return Peer{}, explain(id, leaf, now, err)
	}
	return Peer{id, chains}, nil
}

const (
	hintLogin = "get credentials with `strake login` or `strake server join`, or name their directory with --credentials"
	hintCell  = "check that --cell and --credentials belong to the same cell"

	noCertificate = "the cell requires a certificate, and the caller presented none"
)

// PresentedNone reports whether an error says that the caller had no certificate.
func PresentedNone(err error) bool { return err != nil && strings.Contains(err.Error(), noCertificate) }

func refuse(id Identity, format string, args ...any) *errs.Error {
	return errs.New(errs.Unauthenticated, "", "the certificate of "+id.String()+" "+format, args...)
}

// explain says why a chain was refused.
func explain(id Identity, leaf *x509.Certificate, now time.Time, err error) error {
	stamp := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	switch {
	case now.After(leaf.NotAfter):
		return refuse(id, "expired at %s, and it is now %s", stamp(leaf.NotAfter), stamp(now)).
			WithHint("check the clocks; renew it with `strake ca renew`, or log in again")
	case now.Before(leaf.NotBefore):
		return refuse(id, "is not valid until %s, and it is now %s", stamp(leaf.NotBefore), stamp(now)).WithHint("check the clocks")
	case errors.As(err, &x509.UnknownAuthorityError{}) && BuiltIn(leaf):
		return refuse(id, "is not signed by a trusted CA").
			WithHint("credentials that missed a rotation of the CA need a new token and `strake login --yes`, or `strake ca renew` on a metadata server; otherwise " + hintCell)
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return refuse(id, "is not signed by a trusted CA: its issuer is %.80q", leaf.Issuer).
			WithHint("if that is an intermediate CA, append its certificate to the holder's %s; if it is a new root, add it to %s; otherwise %s", CertFile, CAFile, hintCell)
	}
	return refuse(id, "is invalid: %v", err)
}

// stillTrusted makes the checks whose result can change while a connection is open.
func (c *Credentials) stillTrusted(p Peer) error {
	if err := c.checkRevoked(p); err != nil {
		return err
	}
	for _, chain := range p.Chains {
		if slices.ContainsFunc(c.CAs(), chain[len(chain)-1].Equal) {
			return nil
		}
	}
	return refuse(p.Identity, "is signed by a CA that is no longer trusted")
}

// watch is an open connection.
type watch struct {
	peer Peer
	end  func()
}

// Watch calls end when the peer is revoked or its CA is no longer trusted, or when its access ends or a
// certificate with a Sponsor expires, unless stop was called before. end must not block.
func (c *Credentials) Watch(p Peer, end func()) (stop func()) {
	w := &watch{p, end}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watches[w] = struct{}{}
	if c.stillTrusted(p) != nil { // since it was verified
		end()
	}
	var expiry *time.Timer
	if Sponsor(p.Leaf()) != nil {
		expiry = time.AfterFunc(time.Until(p.Leaf().NotAfter), end)
	} else if !p.Until.IsZero() {
		expiry = time.AfterFunc(time.Until(p.Until), end)
	}
	return func() {
		if expiry != nil {
			expiry.Stop()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watches, w)
	}
}

func (c *Credentials) recheck() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.watches {
		if c.stillTrusted(w.peer) != nil {
			delete(c.watches, w)
			w.end()
		}
	}
}
