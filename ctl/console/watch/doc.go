// Package watch keeps a recent copy of a cell's state for the console. Pages read the copy, so
// the load on the cell does not depend on the number of browsers, and a page never waits for
// a thousand servers.
//
// Each part of a [State] is polled by its own goroutine. A part that fails keeps its last value
// beside the error, and does not delay the others. When the cell's status cannot be read, the
// [Watcher] drops its connection and dials again.
//
// A value is never changed after it is published, so a State may be read without a lock.
package watch
