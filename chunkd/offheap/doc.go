// Package offheap allocates the memory of large caches outside the Go heap. The garbage collector
// lets the heap grow to a multiple of what is live, so a cache on the heap would cost twice its size.
package offheap
