// Package fifo is a first-in first-out queue that reuses its memory, so that a queue of
// bounded length stops allocating. It has no lock.
package fifo
