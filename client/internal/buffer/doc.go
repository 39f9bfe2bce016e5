// Package buffer holds the memory of payloads: reference-counted buffers that writes, reads
// and read-ahead share, and vectors of buffers. It takes no lock of its own.
package buffer
