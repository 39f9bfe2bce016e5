package network

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"strake/internal/errs"
	"strake/internal/identity"
)

// handshakeByte begins a TLS connection, and none of strake's own protocols.
const handshakeByte = 0x16

// joinProtocol is the ALPN name by which a peer with a join token asks for the CAs.
const joinProtocol = "strake-join"

// cleartextProtocol is the ALPN name by which both ends agree to Policy.TrustedFabric.
const cleartextProtocol = "strake-cleartext"

// Cleartext reports whether both ends of a TLS connection have agreed to continue on Raw
// after the protocol's own handshake.
func Cleartext(c net.Conn) bool {
	return Encrypted(c) && ConnOf(c).Conn.(*tls.Conn).ConnectionState().NegotiatedProtocol == cleartextProtocol
}

// protocols returns the ALPN names for a connection.
func (p Policy) protocols(data bool) []string {
	if p.TrustedFabric && data {
		return []string{cleartextProtocol}
	}
	return nil
}

// RequiresTLS reports whether the policy refuses peers without a certificate.
func (p Policy) RequiresTLS() bool { return p.Credentials != nil && !p.Insecure }

// DialsTLS reports whether DialServer begins with a TLS handshake.
func (p Policy) DialsTLS() bool { return p.Credentials != nil || p.Pin != "" }

// DialServer connects to a server that has one of the roles. Without credentials it is Dial.
// Errors: those of Dial, and Unauthenticated if the server's certificate is refused or it
// does not use TLS.
func (p Policy) DialServer(ctx context.Context, addr string, roles identity.Role) (net.Conn, error) {
	return p.dialServer(ctx, addr, roles, p.Dial)
}

func (p Policy) dialServer(ctx context.Context, addr string, roles identity.Role, dial dialFunc) (net.Conn, error) {
	raw, err := dial(ctx, addr)
	if err != nil || !p.DialsTLS() {
		return raw, err
	}
	c, own, protocols := newConn(raw), &tls.Certificate{}, []string{"h2", joinProtocol}
	if p.Credentials != nil {
		own, protocols = p.Credentials.Certificate(), p.protocols(roles == identity.Chunk)
	}
	secured := tls.Client(c.socket, &tls.Config{
		MinVersion: tls.VersionTLS13, DynamicRecordSizingDisabled: true, NextProtos: protocols,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil },
		InsecureSkipVerify:   true, // VerifyConnection does it, against the CAs of this moment
		VerifyConnection: func(s tls.ConnectionState) (err error) {
			c.peer, err = p.verifyServer(s.PeerCertificates, addr, roles)
			return err
		},
	})
	if err = secured.HandshakeContext(ctx); err == nil {
		c.Conn = secured
		if p.Credentials != nil {
			c.watch(p.Credentials)
		}
		return c, nil
	}
	raw.Close()
	switch {
	case ctx.Err() != nil:
		return nil, errs.Wrap(ctx.Err(), "TLS handshake with %s", addr)
	case errors.Is(err, errs.Unauthenticated):
		return nil, errs.Wrap(err, "connect to %s", addr)
	case !declined(err):
		return nil, errs.As(err, errs.Unavailable, "TLS handshake with %s", addr)
	case p.Insecure || p.PlainLoopback && isLoopback(addr):
		return dial(ctx, addr)
	}
	return nil, errs.New(errs.Unavailable, "connect to "+addr, "the server ended the TLS handshake; it may be running without credentials")
}

// declined reports whether a handshake failed as it does with a server that has no TLS.
func declined(err error) bool {
	return errors.As(err, &tls.RecordHeaderError{}) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// verifyServer also checks the host, if the certificate names any. Loopback is exempt, so
// that a health check on the server's own machine works.
func (p Policy) verifyServer(presented []*x509.Certificate, addr string, roles identity.Role) (peer identity.Peer, err error) {
	if p.Credentials != nil {
		peer, err = p.Credentials.Verify(presented, x509.ExtKeyUsageServerAuth)
	} else {
		peer, err = identity.VerifyPinned(presented, p.Pin)
	}
	if err != nil {
		return peer, err
	}
	if !peer.Is(roles) {
		return peer, errs.New(errs.Unauthenticated, "", "the server is %s, and its role should be %s", peer, roles)
	}
	host, _, _ := net.SplitHostPort(addr)
	leaf := peer.Leaf()
	anywhere := len(leaf.DNSNames)+len(leaf.IPAddresses) == 0 || slices.Contains(leaf.DNSNames, identity.AnyHost)
	if !anywhere && !isLoopback(addr) && leaf.VerifyHostname(host) != nil {
		return peer, errs.New(errs.Unauthenticated, "", "the certificate of %s is not valid for the host %s", peer, host).
			WithHint("connect by a name in the certificate, or issue one with --host %s", host)
	}
	return peer, nil
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// StartTLS runs the server's handshake on a connection that began in plaintext, and returns
// the connection to use from then on. The peer needs a valid certificate. The policy must
// have credentials. Error: Unauthenticated.
func (p Policy) StartTLS(ctx context.Context, c net.Conn) (net.Conn, error) {
	conn := ConnOf(c)
	if conn == nil {
		conn = newConn(c)
	}
	return conn, p.serveTLS(ctx, conn, ServerFirst)
}

// serverCertificate adds the CAs for a peer that knows only the key ID of one.
func (p Policy) serverCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own := *p.Credentials.Certificate()
	if slices.Contains(hello.SupportedProtos, joinProtocol) {
		for _, ca := range p.Credentials.CAs() {
			own.Certificate = append(slices.Clip(own.Certificate), ca.Raw)
		}
	}
	return &own, nil
}

// serveTLS runs the server's handshake. On a Public port, a peer without a valid certificate
// completes it and stays anonymous, so that it can join or be told why it is refused.
func (p Policy) serveTLS(ctx context.Context, c *Conn, protocol Protocol) error {
	allowAnonymous := protocol == Public
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, DynamicRecordSizingDisabled: true, NextProtos: p.protocols(protocol == Private),
		SessionTicketsDisabled: true, // every connection proves its key
		GetCertificate:         p.serverCertificate,
		ClientAuth:             tls.RequireAnyClientCert, // VerifyConnection checks it
		VerifyConnection: func(s tls.ConnectionState) error {
			c.peer, c.refusal = p.Credentials.Verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth)
			if allowAnonymous {
				return nil
			}
			return c.refusal
		},
	}
	if allowAnonymous {
		config.ClientAuth, config.NextProtos = tls.RequestClientCert, []string{"h2"}
	}
	secured := tls.Server(c.socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		c.peer, c.refusal = identity.Peer{}, errs.As(err, errs.Unauthenticated, "TLS handshake")
		return c.refusal
	}
	c.Conn = secured
	if c.refusal == nil {
		c.watch(p.Credentials)
		Admit(c)
	}
	return nil
}
