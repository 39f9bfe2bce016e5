package network

import (
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"strake/internal/errs"
)

const (
	// AttemptTimeout bounds a whole attempt to connect: the lookup, TCP and the handshakes. It is gRPC's default.
	// A server that has accepted the connection may be working on the handshake, and a new attempt would repeat
	// that work. No call should wait this long.
	AttemptTimeout = 20 * time.Second
	// RPCConnectWait is how long gRPC calls wait for a connection, and how long its TCP connection may take.
	RPCConnectWait = time.Second
	// jitter is the largest part of a delay that is left to chance.
	jitter = 0.2
)

// ReconnectOption makes a gRPC client finish its handshakes, and find a server soon after it returns. gRPC's own
// backoff begins at one second and grows to two minutes.
func ReconnectOption() grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: jitter, MaxDelay: time.Second},
		MinConnectTimeout: AttemptTimeout,
	})
}

// Jitter shortens a delay by a random part, so that clients that failed together do not retry together.
func Jitter(delay time.Duration) time.Duration {
	return time.Duration(float64(delay) * (1 - jitter*rand.Float64()))
}

// ConnectWithin returns a policy whose dialers give up on an address that has not accepted the TCP connection in
// time. Such an attempt has cost the server nothing, and the next one may find it at a new address. The limit
// covers neither the lookup nor the handshakes.
func (p Policy) ConnectWithin(limit time.Duration) Policy {
	p.connectLimit = limit
	return p
}

// StillConnecting returns the Deadline error for a call that has stopped waiting for an attempt to connect.
func StillConnecting(addr string, waited time.Duration) error {
	if host, _, _ := net.SplitHostPort(addr); hosts.unanswered(host) {
		return errs.New(errs.Deadline, "connect to "+addr, "the lookup of %s has had no answer within %v", host, waited).
			WithHint("check the name, and the nameservers in %s", resolverConfig)
	}
	return errs.New(errs.Deadline, "connect to "+addr, "no answer within %v", waited)
}
