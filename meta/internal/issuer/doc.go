// Package issuer serves the Trust and Issuer services: join tokens, renewal, revocation and
// CA rotation.
//
// The CA's key is a file in each metadata server's credentials directory. It is not in the
// replicated state, so backups do not hold it, and servers renew certificates without a
// quorum. Revocations and the hashes of join tokens are replicated.
//
// A peer without TLS may do everything else in a cell that still accepts it, but it gets no
// certificate and changes no trust: that would outlast the move to TLS.
package issuer
