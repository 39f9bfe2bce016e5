// Package collect makes the decisions of one volume's garbage collector: whether there is garbage
// worth collecting, which segments to empty, how fast, how much the application may write
// meanwhile, and when to stop trying. It is pure, and time is an argument. Package client/internal/gc
// measures the volume for it and moves the blocks.
//
// # What garbage is
//
// A segment stores bytes on k+m shards. Its live blocks, packed into full stripes of the geometry
// that relocations get now, would need fewer: the difference is its gain. So one number accounts for
// overwritten and discarded blocks, for narrow stripes, and for segments that were narrowed while servers
// were missing.
//
// A segment that a snapshot needs gains nothing by relocation, unless snapshots are taken and removed in rotation
// (layout.Held.Rolls). The newest snapshot then always holds the old segments, and the volume can grow to store ten
// times its data. So such a segment is emptied when half of it is garbage, which justifies storing the
// moved blocks twice for a while. That stops while space is short.
//
// # When it collects, and how far
//
// The volume's backpressure.Level selects a [Goal]. While a volume is written and space is ample, garbage
// may grow as large as the live data, so that blocks which will soon be overwritten are not moved.
//
// # Which segments
//
// Victims are chosen by cost and benefit, after Rosenblum and Ousterhout: the space that emptying a segment frees,
// divided by the bytes that must be read and written to do so. That ratio is weighted by the segment's age, because
// young segments lose more blocks by themselves. The weight ranges only from one half to one and a half, so that a
// young segment full of garbage always comes before an old one with little.
//
// # Repacking
//
// Failovers leave segments that are narrow or small, but hold too little garbage for any goal. When no
// garbage is due and space is not short, they are emptied too, at the lowest rate: narrow ones while the
// leader promises the full width, and small ones when there are more than backpressure.SmallSegments.
// Those that snapshots hold are compacted, if they store more than the snapshots' new maps may take.
//
// # Invariants
//
//   - I1 Choose returns each segment once, and none that gains less than a twentieth of what it
//     stores. So the garbage falls with each round.
//   - I2 A collection of a volume that does not change ends: it tries each segment once in each of
//     at most maxPasses passes, and waits for room for a limited time.
//   - I3 Repacking never uses the headroom. A collection that cannot finish repacking tries each segment once,
//     and skips segments that it wrote itself. Further attempts back off exponentially.
package collect
