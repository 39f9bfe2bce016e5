// Package blocksum says whether some bytes are the block that a reader asked for. It is pure.
//
// A chunk server knows three values for each block that it stores, which form a [Sum]:
//
//   - The CRC32C comes from the writer, in the stripe header. It detects damage with certainty, up
//     to bursts of 32 bits. It does not identify a block: all blocks that end in their own CRC32C,
//     as some file system metadata does, have the same one.
//   - The hash is 32 bits of XXH3, which has no such classes of blocks. In a Sum it is bound to the
//     block's place, so a block from another place fails even if its Sum has travelled with it.
//   - The tag is the logical block number that the stripe header gives that place. Clones, garbage
//     collection, compaction and recovery all keep a block's number.
//
// CRC and hash show that the bytes are what was written at a place. The tag shows that the extent
// map named the right place. They are kept apart so that a wrong map never looks like a damaged
// shard.
//
// Hash, Bind, Digest and TagOf are frozen, because their results are stored or sent.
package blocksum
