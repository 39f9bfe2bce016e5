package access

import (
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/token"
)

// Peer is the other end of a connection. The zero value needs no tokens: it is a server of
// the cell, or the cell allows unauthenticated connections.
type Peer struct {
	Holder string          // a client's identity
	Tenant layout.TenantID // the client's tenant, if it belongs to one
}

// PeerOf returns the Peer for an identity. A server that still accepts plaintext requires no
// tokens, because the metadata service may not be able to issue them yet.
func PeerOf(policy network.Policy, id identity.Identity) (p Peer) {
	if !policy.RequiresTLS() || id.Role&identity.Servers != 0 {
		return p
	}
	p.Holder = token.Holder(id)
	if id.Role == identity.Client {
		p.Tenant = layout.TenantOf(id.Tenants[0])
	}
	return p
}

// NeedsTokens reports whether the peer's requests are checked.
func (p Peer) NeedsTokens() bool { return p.Holder != "" }

// Verifier verifies the tokens of one cell. It is safe for concurrent use.
type Verifier struct {
	Cell        layout.CellID
	Credentials *identity.Credentials

	clock atomic.Pointer[reading] // nil until the leader has reported its time
}

// reading pairs the leader's time with the local monotonic time at which it was received.
type reading struct{ leader, local time.Time }

// SetTime records the metadata leader's current time.
func (v *Verifier) SetTime(leader time.Time) { v.clock.Store(&reading{leader, time.Now()}) }

func (v *Verifier) leaderTime(now time.Time) time.Time {
	if r := v.clock.Load(); r != nil {
		return r.leader.Add(now.Sub(r.local))
	}
	return now
}

// Verify returns what a token grants to a peer. Errors: Unauthenticated, Version.
func (v *Verifier) Verify(peer Peer, b []byte) (*Grant, error) {
	const op = "verify the block token"
	if len(b) == 0 {
		return nil, errNoToken()
	}
	c, err := token.Verify(b, v.Credentials)
	now := time.Now()
	left := c.Expires.Sub(v.leaderTime(now))
	switch {
	case err != nil:
		return nil, err
	case c.Cell != v.Cell:
		return nil, errs.New(errs.Unauthenticated, op, "it belongs to cell %x, this server to cell %x", c.Cell, v.Cell)
	case c.Holder != peer.Holder:
		return nil, errs.New(errs.Unauthenticated, op, "it was issued to another client than %s", peer.Holder)
	case left <= 0:
		return nil, errs.New(errs.Unauthenticated, op, "it expired %v ago", -left.Round(time.Second)).
			WithHint("get a new token; if that fails too, check the clocks of the metadata servers and of this chunk server")
	}
	return &Grant{claims: c, expires: now.Add(min(left, token.Lifetime))}, nil
}

func errNoToken() error {
	return errs.New(errs.Unauthenticated, "", "the request has no block token").WithHint("get one from the metadata service")
}
