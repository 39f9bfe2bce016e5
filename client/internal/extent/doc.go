// Package extent implements the extent map of one volume. It maps blocks to their locations in stripes, and segments to
// their number of live blocks. The package is pure: it does no I/O and reads no clock. When it needs pages it returns
// their refs, and the shell loads them, calls Install, and retries.
//
// The package owns the map's representation in memory and in map stripes. It does not decide where pages are placed
// (the shell's Placer does), when a checkpoint is due (apart from Dirty.Due), or whether a segment may be deleted (the
// metadata service does).
//
// # Layers over an immutable base
//
//	Apply ──> active layer    runs since the last Freeze        memory only
//	          frozen layer    runs that a checkpoint writes     memory only, during a checkpoint
//	Lookup ─> base            tree of pages of the newest root  in map stripes, loaded on demand
//
// A layer hides the layers below it. Pages are never modified in memory. A checkpoint merges the frozen layer into the
// base and writes new pages for the changed parts, and its root becomes the new base. As a result, every loaded page is
// clean and can be dropped at any time, and memory is bounded by the cap plus the changes that are waiting to be
// written. An aborted checkpoint costs only its pages, and after a crash the layers are rebuilt from the headers after
// Covers. Modifying pages in place was rejected, because a million random writes would dirty, and therefore pin, a
// whole map.
//
// # Writes need no page
//
// To maintain the live counts, each overwritten block must be subtracted from the segment that held it. If the leaf is
// loaded, Apply does so immediately. Otherwise the run is marked unsettled, and its old locations are looked up later,
// in block order and in bulk. Either Settle does that, or the checkpoint, which visits those leaves anyway. Live is
// exact when Unsettled is 0. Otherwise it may be too high, but is never too low. What a checkpoint writes and retires
// is always exact.
//
// # Invariants
//
//   - I1 A layer's runs are in order and disjoint, each within one stripe; its
//     unsettled blocks are counted.
//   - I2 Keys ascend within a page and lie in the page's part of the key space;
//     the parts of a page's children lie in its own; encodings are canonical.
//   - I3 Pages never change. A root refers only to pages that were handed out for writing before the root page.
//   - I4 For each data segment, the base's count plus the layers' changes equals the number of blocks that Lookup finds
//     in it, plus at most the unsettled blocks.
//   - I5 The table of map segments counts the base's pages, the root page excepted.
//   - I6 The memory of all pages is accounted for.
//   - I7 A root and the headers after it, applied in seq order, yield the map that
//     the writer had, whatever was loaded, settled, evicted or aborted meanwhile.
//
// # What a checkpoint writes
//
// A checkpoint writes each changed leaf once, the inner pages above those leaves, and a root page. A leaf is one block,
// so scattered 4 KiB writes cost at most one block of map per block of data, and dense writes far less. Inner pages add
// 1/300 to that when more than a few hundred blocks changed. A single update changes an entry of only 5 to 8 bytes, but
// costs a leaf, an inner page and a root page. Buffers in inner pages (a B-epsilon tree) would reduce that cost, but
// every lookup would have to search them, and exact counts would still need the leaf. They are not worthwhile while the
// cost is below one byte of map per byte of data.
//
// The formats are described in table.go, page.go and root.go. Zeroed and discarded ranges are both stored as holes: the
// map records what a block reads as, not why.
//
// The package is not safe for concurrent use. One lock in the shell guards a Map and its Checkpoint.
package extent
