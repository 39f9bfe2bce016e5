// Package memnet is a network in memory, for tests.
//
// Every wait in it is durably blocking in the sense of testing/synctest, so fake time
// advances while servers wait for connections and bytes. Create the [Network] inside the
// bubble.
//
// Connections behave like TCP connections on loopback: a dial succeeds before the listener
// accepts, a write blocks only when the peer's buffer is full, a reader gets the buffered
// bytes and then io.EOF after the peer has closed, and deadlines work. One suite checks this
// package and real TCP.
package memnet
