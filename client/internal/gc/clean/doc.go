// Package clean decides what the cleaner of a volume does: whether there is
// garbage worth collecting, and which segments to empty for it. It is pure: it
// sees figures and gives segments. Package gc counts live blocks,
// relocates what is live in the segments that Choose gives, and has them retired.
//
// # What garbage is
//
// A segment stores bytes on k+m shards. Its live blocks, packed into full stripes
// of the geometry that relocations get now, would need fewer: the difference is
// its gain. So one figure stands for overwritten and discarded blocks, for narrow
// stripes (one block with m parity units) and for segments that were narrowed
// while servers were missing. A segment that a snapshot needs gains nothing,
// whatever is dead in it, unless snapshots are taken and removed in turn
// (layout.Held.Rolls): then it is emptied once half of it is garbage, comes back
// when the snapshots that hold it now are gone, and is left alone while the cell's
// space is short.
//
// # When it cleans, and how far
//
// While a volume is written, garbage may pile up to as much as is needed: blocks
// that will be overwritten soon are then not moved before. Once it is idle, or the
// cell's space is short, a tenth of what is needed is garbage enough, and it is
// brought down to half of that. Less than MinGarbage is left alone.
//
// # Which segments
//
// Cost and benefit, after Rosenblum and Ousterhout: what emptying a segment gives
// back, for what must be read and written for it, weighted by its age: what was
// written lately loses more blocks by itself. The weight goes from one half to one
// and a half, not further, so that a young segment full of garbage always comes
// before an old one with little.
//
// # Which blocks are out of order
//
// See [Order]. Scattered blocks come from the application's writes, and a window is
// rewritten only if they are half of it. So reordering writes at most two bytes for
// each byte that the application wrote.
//
// # Invariants
//
//   - I1 Choose gives each segment once, none that gains less than a twentieth of
//     what it stores, and none but what List has.
//   - I2 Cleaning ends: what a round writes is less than what it gives back, so
//     the garbage falls with each round that is carried out.
//
// # Design notes
//
//   - The cleaner is part of the writer, not a user of the public API, because it must know
//     that a block is still live at the moment when its copy gets a seq.
//   - Its reads use the background class, but its appends use the volume's class. Stripes
//     are acknowledged in order, so an append that waited behind other classes would delay
//     the client's writes.
//   - Under rolling snapshots the newest one always holds the old segments. Without the
//     exception above, a volume with two rolling snapshots stored ten times its data. Moved
//     blocks are stored twice for a while, hence the threshold of one half. The leader
//     remembers such removals only for its term.
//   - In a full cell, segments are emptied one at a time, each followed by a root. One
//     large round would run out of space before it freed any.
package clean
