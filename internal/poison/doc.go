// Package poison exposes mistakes in the ownership of buffers. In a build with the tag `poison`,
// a buffer is overwritten when it is released, and hand-offs between goroutines are delayed at
// random. A use after release then fails a checksum at once, instead of only when the buffer has
// been reused. In other builds the functions are empty, and the compiler drops their calls.
package poison
