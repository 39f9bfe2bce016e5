// Package volmap tracks where each block of an open volume is: in a write that is still in
// memory, in a stripe on the chunk servers, or nowhere (it reads as zeros).
//
// A [Log] builds an extent tree from the newest map root and the stripe headers after it.
// A [Map] holds that tree, loads its pages on demand, and keeps the writes that are not
// flushed yet. A [Budget] bounds the memory of all Maps of a cell. [Roots] is the map's side
// of a map checkpoint; package writer stores the pages.
//
// # Invariants
//
//   - The overlay holds the writes that the tree does not show yet, in submission order.
//     Stripes are cut in that order, so a write leaves the overlay in the critical section
//     in which its last block enters the tree.
//   - A write's payload stays in memory until every stripe with a part of it is flushed.
//     Until then, reads copy from memory and do not ask the chunk servers.
//   - A read-only Map shows every stripe that was flushed before it was loaded or refreshed. A shard
//     that does not answer may hold any stripe (see doubt.go).
//   - Once its writer has failed, a Map fails all lookups, because some of what it holds may never
//     have become durable.
//
// # Locking
//
// Each Map has one mutex, and its methods take it. The volume's writer guards its own state
// with the same mutex, through [Guarded], because a write must get its place in the log and
// in the map in one step. Nothing blocks while the mutex is held: a lookup that needs a page
// unlocks, loads it and starts again. The order is Map, then Budget.
//
// The package follows the rules of package task, so the simulation runs it unchanged.
package volmap
