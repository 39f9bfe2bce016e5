// Package trust is the certificate holder's side of the Trust and Issuer services. [Join]
// exchanges a token for credentials, and a [Keeper] keeps them current.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
//
// Both take CAs and certificates only from a server that has proved to be a metadata server,
// also while a cell still accepts plaintext. Private keys never leave their machine, except
// that metadata servers share the CA's.
package trust
