// Package compact frees the garbage in segments that snapshots hold
// (docs/internals/space.md#compacting-snapshots). Package gc decides when, and which segments.
//
// The volume's snapshots and its head are its views, oldest first. A [Compactor] measures which
// blocks of a held segment any view refers to. To empty segments, it copies those blocks once to
// new segments, writes a new map for each snapshot that holds one of them, and has the writer
// record all maps in one command. So blocks that views shared stay shared.
//
// # Invariants
//
//   - A sealed segment only loses references. So among the views that are newer than its last stripe,
//     the oldest refers to every block of the segment that any of the others refers to.
//   - Let V be the oldest view that refers to a copied block. The copy's stripe gets a seq that is at
//     most V's, and above that of the snapshot before V. This preserves the previous invariant for
//     copies, and hides them from tenants with whom only an older tag is shared.
//   - If a round frees no space, the segments that it wrote are not compacted again until they lose
//     a block, or can be widened or merged.
//   - Nothing changes until the command is applied, so a Compactor may stop at any point. The
//     metadata service refuses the command if a reader has a copy of an old map.
//   - Of its ancestors' segments, a clone needs only those that its origin's map refers to, unless
//     it is marked as behind, which means that its maps predate the origin's compaction. The origin
//     then keeps its map and the replaced segments until the clone's own Compactor has caught up.
//
// A Compactor has one caller at a time. The package follows the rules of package task.
package compact
