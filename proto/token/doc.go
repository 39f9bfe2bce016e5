// Package token signs and verifies block tokens. A token says what one client may do with
// the segments of one volume, so that a chunk server can authorize requests without asking
// the metadata service.
//
// A metadata server signs with the key of its own certificate and attaches the certificate.
// There is therefore no other key to store or distribute: a chunk server that trusts the
// cell's CA can verify any token, and the signing key rotates whenever the certificate is
// renewed. The wire format is in proto/pb/token.proto.
//
// A token is not a secret. It names its holder, and is accepted only on a connection that
// this holder has authenticated.
package token
