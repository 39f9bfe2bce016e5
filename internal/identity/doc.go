// Package identity identifies the peer at the other end of a connection.
//
// An [Identity] is a role, a name and, for clients and nodes, tenants. It travels in the URI
// SAN of an X.509 certificate:
//
//	spiffe://DOMAIN/ROLE/NAME[/TENANT...][/_read-only][/_until-20270131T000000Z]
//
// [Credentials] are a process's own key and certificate, the CAs that it trusts and the
// revocations that it knows. They verify peers, and follow the files that they came from.
// Package network runs the handshakes, package ca signs certificates, and package rpc has
// the table of which role may make which call.
//
// # Invariants
//
//   - I1. The zero Identity is anonymous and has no rights.
//   - I2. A peer is accepted only if its trust domain is that of our own certificate, so
//     one outside CA can serve several cells.
//   - I3. Files that cannot be loaded never replace credentials that work.
//   - I4. An open connection ends when its peer is revoked or its CA is no longer trusted.
//     It does not end when the certificate expires, unless the certificate has a [Sponsor]. It ends when the peer's access ends.
package identity
