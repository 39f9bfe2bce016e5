// Package bufpool keeps large buffers for reuse, for as long as there is demand for them. It also
// allocates the memory of large caches outside the Go heap.
//
// The garbage collector empties a sync.Pool. In a process with a small heap and a high throughput, such as a chunk
// server, that happens many times a second. Allocating a new large buffer then costs more than using it, because of the
// zeroing, the page faults and the next collection. A List instead keeps its values until they have been unused for a
// while.
package bufpool
