package access

import (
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
type Verifier struct{ token.Verifier }

// Verify returns what a token grants to a peer. Errors: Unauthenticated, Version.
func (v *Verifier) Verify(peer Peer, b []byte) (*Grant, error) {
	claims, expires, err := v.Check(peer.Holder, b)
	if err != nil {
		return nil, err
	}
	return &Grant{claims: claims, expires: expires}, nil
}
