// Package ca is the certificate authority for sites that have none.
//
// An [Authority] is one file, ca.key, so that it changes atomically. It holds, in PEM, the
// signing key and its CA certificate. During a rotation the previous CA follows, and then the
// new CA cross-signed by the previous one. Certificates carry that link, so peers that trust
// either CA accept certificates of both, and a cell can rotate in any order.
//
// Keys are ECDSA P-256. A renewed certificate keeps its key, identity, hosts, lifetime and
// the time of its first issue.
package ca
