// Package tokens issues block tokens. It keeps no state: a token follows from the caller's
// identity and the current metadata, and is signed with this server's certificate.
package tokens
