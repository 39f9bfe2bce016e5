// Package memnet is a network in memory, for tests.
//
// Every wait in it is durably blocking in the sense of testing/synctest, so fake time
// advances while servers wait for connections and bytes. Create the [Network] inside the
// bubble.
//
// Connections behave like TCP connections on loopback: a dial succeeds before the listener
// accepts, a reader gets the buffered bytes and then io.EOF after the peer has closed, and
// deadlines work.
//
// Waiting for a sync.Mutex is not durably blocking. A bubble therefore hangs if a goroutine
// waits for fake time while it holds a mutex that another wants. Servers hold one while they
// write to a connection, so by default a write never blocks and takes no time.
package memnet
