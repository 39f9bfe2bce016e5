// Package gc reclaims the space of a volume's overwritten and discarded blocks
// (docs/internals/space.md#garbage-collection). It also flattens clones, evacuates lost
// segments and rewrites those that are narrow, small or of a former geometry, which all take the same steps.
//
// A [Collector] runs in the process that holds the volume's lease, and is the shell of package
// collect, which makes its decisions. It works in rounds: count the live blocks of each segment,
// report the garbage to the metadata leader, append the victims' live blocks to the log again, and
// record a map root that no longer refers to them. Segments that snapshots hold are emptied by
// package compact.
//
// The Collector is part of the writer, and not a user of the public API, because it must know that
// a block is still live at the moment when its copy gets a seq. Its appends use the volume's class:
// stripes are acknowledged in order, so one that waited behind other classes would delay the application.
//
// Before it cleans an idle volume, it scans the map in block order and relocates the windows
// that random writes have scattered. Reordering comes first because it empties the same segments as
// cleaning. In the opposite order, their blocks would move twice. The scan serves readers on other nodes
// too, which the writer cannot see. A volume that is never idle relies on the [Reorderer], which follows
// the reads of the writer's own handle.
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
// The Reorderer appends beside it, and shares none of that state.
// The Collector holds no lock of the map or the writer. The package follows the rules of
// package task, so the simulation runs it unchanged.
package gc
