// Package gc reclaims the space of a volume's overwritten and discarded blocks
// (docs/architecture.md#garbage-collection). It also flattens clones, evacuates lost
// segments and rewrites those of a former geometry, which take the same steps.
//
// A [Collector] runs in the process that holds the volume's lease. It works in rounds: count
// the live blocks of each segment, let package clean choose the victims, append their live
// blocks to the log again, and record a map root that no longer refers to them.
//
// Before each round it reports its garbage to the metadata service, which answers how much room
// the volume has (docs/architecture.md#back-pressure). When that is short, rounds run back to back
// and the application's writes are limited to their pace. Writes that are refused a segment wait
// until the Collector finds that no space is being freed. Segments that snapshots hold are
// emptied by package compact.
//
// Before it cleans an idle volume, it scans the map in block order and relocates the windows
// that random writes have scattered. That comes first because it empties the same segments:
// the other way round, their blocks would move twice.
//
// # Invariants
//
//   - Relocations are ordinary writes in the volume's order, and only a root that covers
//     them retires their source. So a Collector may stop, crash or lose the lease at any point.
//   - A block is relocated only if it matches the checksum in its sealed stripe header.
//     Cleaning lists the headers. Reordering takes blocks from many segments at once, so it
//     relies on the checksums that the servers send from those headers, as every read does.
//
// # Locking
//
// One collection runs at a time, under a semaphore that also guards the Collector's state.
// The Collector holds no lock of the map or the writer. The package follows the rules of
// package task, so the simulation runs it unchanged.
package gc
