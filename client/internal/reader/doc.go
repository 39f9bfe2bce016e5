// Package reader reads a volume's bytes from memory and from the chunk servers.
//
// A read has three steps. The [Map] resolves its blocks into a [Plan]: zeros, copies from
// unflushed writes, and pieces on the chunk servers. Read-ahead supplies the pieces that it
// has prefetched. A fetcher gets the rest: it drives a read.Op, which decides what to
// request, hedge and decode, and repeats it as read.Retry says. A batch is the same read
// with many runs of blocks.
//
// # Invariants
//
//   - Replies go straight into the caller's buffers, and every block is verified there.
//   - When a read returns, no request refers to its buffers any more.
//   - A healthy small read allocates nothing and starts no goroutine or timer.
//
// # Concurrency
//
// The calling goroutine runs the whole read. Connections only hand finished calls over to
// it, under the fetcher's mutex. One task per cell watches all reads for late requests.
// Read-ahead has one mutex per volume. No mutex is held while waiting, and the package
// follows the rules of package task.
package reader
