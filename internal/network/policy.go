package network

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network/rdma"
)

// InsecureFlag is the command-line flag that lifts the loopback rule.
const InsecureFlag = "insecure-anyone-can-read-and-destroy-data"

// Policy says how links are secured. The zero value listens on loopback only.
type Policy struct {
	// Credentials turn on mutual TLS.
	Credentials *identity.Credentials
	// Insecure lets listeners leave loopback without any security. With Credentials, it is
	// for a cell that is moving to TLS: listeners accept both kinds of peer, and dialers
	// fall back to plaintext.
	Insecure bool
	// PlainLoopback lets dialers fall back to plaintext on loopback, so that a user who has
	// logged in to one cell can still use a development cell.
	PlainLoopback bool
	// Pin is for a peer that has a join token in place of Credentials. Dialers then use TLS
	// without a certificate, and trust the CA with this key ID.
	Pin string
	// TrustedFabric offers to leave the payload of data connections unencrypted after they
	// are authenticated. Both ends must set it; see Cleartext.
	TrustedFabric bool
	// Network carries the connections. Default: the machine's TCP stack.
	Network Network
	// RDMA lets data connections move there after their first hello. If it is nil, they stay on TCP.
	RDMA *rdma.Host

	connectLimit time.Duration // see ConnectWithin; 0 means none
}

// Listen opens a TCP listener without TLS or limits. Errors: PermissionDenied for an address beyond
// loopback, Busy for a port in use, InvalidArgument for one that can't be parsed.
func (p Policy) Listen(ctx context.Context, addr string) (net.Listener, error) {
	if err := p.allow(ctx, addr); err != nil {
		return nil, err
	}
	l, err := p.network(ackTimeout).Listen(ctx, addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, errs.New(errs.Busy, "listen on "+addr, "the port is in use").
			WithHint("stop the process that holds it, or choose another address")
	case err != nil:
		return nil, errs.As(err, errs.InvalidArgument, "listen on %s", addr)
	}
	return l, nil
}

// allow refuses addresses beyond loopback unless the policy is insecure.
func (p Policy) allow(ctx context.Context, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "listen on %q", addr)
	}
	if p.Insecure {
		return nil
	}
	refused := errs.Unsecured.Mark(errs.New(errs.PermissionDenied, "listen on "+addr, "the address is not on loopback and connections are not authenticated or encrypted").
		WithHint("get credentials with `strake ca init` or `strake server join`, listen on 127.0.0.1, or pass --%s", InsecureFlag))
	if host == "" {
		return refused
	}
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "listen on %s", addr)
	}
	for _, ip := range ips {
		if !ip.IsLoopback() {
			return refused
		}
	}
	return nil
}

func (p Policy) network(timeout time.Duration) Network {
	if p.Network != nil {
		return p.Network
	}
	return tcp{timeout}
}
