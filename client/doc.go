// Package client reads and writes strake volumes and administers a cell.
//
// [Dial] connects to a cell. [Cell.Open] returns a [Volume], which is an
// io.ReaderAt and an io.WriterAt:
//
//	cell, err := client.Dial(ctx, client.Config{Addresses: "127.0.0.1:7400"})
//	vol, err := cell.Open(ctx, "train", client.OpenOptions{Write: true})
//	_, err = vol.WriteAt(p, off) // acknowledged by the chunk servers
//	err = vol.Flush(ctx)         // durable, along with every earlier write
//
// # Guarantees
//
// Flushed data survives the loss of up to m shards of each segment. After a crash,
// a volume contains a prefix of its writes that includes every flushed one. A read
// returns verified data or an error. A volume has one writer at a time, and a new
// writer fences the previous one.
//
// # Concurrency
//
// A Cell and a Volume are safe for concurrent use. Offsets and lengths are in bytes
// and need no alignment. An unaligned write locks, reads and rewrites the blocks at
// its edges, so concurrent writes to one block do not overwrite each other's bytes.
//
// # Errors
//
// Test for a kind of error with errors.Is and a constant such as [ErrNotFound]. Use
// errors.As with [Error] to get the kind and a hint for the operator.
//
// # Implementation
//
// This package owns the sockets, goroutines, locks and clock. The decisions are made
// by deterministic packages under client/internal: extent, write, read and recovery.
// One mutex guards a Volume's state, and no I/O is done while it is held.
package client
