// Package bounded limits the wait for calls to a disk that may hang, so that a loop over all
// devices can time out and continue. A hung disk holds at most one goroutine per Call.
package bounded
