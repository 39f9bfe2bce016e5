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
// [Volume.ReadBatch] reads many ranges in one call.
//
// # Administration
//
// A Cell embeds an [admin.Client], so it also has the methods that manage volumes,
// snapshots, tags, classes, reservations and servers, such as CreateVolume,
// CreateSnapshots and Status. See `go doc strake/client/admin.Client`. Package
// [strake/client/stats] documents [Meter] and [Trace].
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
// This package is a facade over the packages under client/internal. Each of them has one
// job and its own locks, and imports only those above it in this list:
//
//	session   the metadata service: leases, pins, placements, reports
//	peers     connections to chunk servers, and their health
//	reader    reads, batches, hedging and read-ahead
//	volmap    a volume's extent map and its unflushed writes
//	writer    writes, flushes, map checkpoints and snapshot barriers
//	salvage   reading what is left of a volume that has lost data
//	takeover  acquiring a lease, and recovery after a writer has crashed
//	gc        garbage collection and flattening
//	digest    the content digests of tags
//	volume    opening and closing handles
//
// They leave decisions to deterministic cores that do no I/O. Each core is below the package
// that runs it: reader/read, writer/write, takeover/recovery and gc/clean. All share extent.
package client
