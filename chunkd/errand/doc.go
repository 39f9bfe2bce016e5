// Package errand lets a loop that serves all devices of a chunk server do work on a
// disk that may hang. The loop waits for a while and goes on to the others; a disk that
// hangs keeps one goroutine for each errand, and no more.
package errand
