// Package issuer serves the Trust, Issuer and Access services: join tokens, renewal, revocation,
// CA rotation, and the list of who has access.
//
// The CA's key is a file in each metadata server's credentials directory. It is not in the
// replicated state, so backups do not hold it, and servers renew certificates without a
// quorum. Revocations, the hashes of join tokens, and the keys that users and servers are known
// to hold are replicated.
//
// In a cell that still accepts peers without TLS, these services refuse to give them a token
// or to change trust for them, because that would outlast the move to TLS.
package issuer
