// Package trust is the certificate holder's side of the Trust and Issuer services. [Join]
// exchanges a token for credentials, and a [Keeper] keeps them current.
//
// Both take CAs and certificates only from a server that has proved to be a metadata server,
// also while a cell still accepts plaintext. Private keys never leave their machine, except
// that metadata servers share the CA's.
package trust
