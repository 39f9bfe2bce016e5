// Package errand bounds calls to a disk that may hang, so that a loop over all devices
// can time out and continue. A hung disk holds at most one goroutine per errand.
package errand
