// Package content computes the digest of a volume's content. The digest depends on what the blocks hold, not on where
// they are stored. Two volumes with the same bytes have the same digest, whatever was written, cleaned, rebuilt or
// cloned in between. The package is pure.
//
// A digest is a two-level tree of SHA-256 over the 4 KiB blocks that are not zero, so
// holes, written zeros and the volume's size do not affect it. A leaf covers 65,536 blocks
// (256 MiB) from a multiple of that number, and is left out if all of them are zero.
// Block numbers are 8 bytes, little-endian. Both versions are frozen.
//
// Version 2 covers the data:
//
//	leaf  SHA-256(byte 2, number of the leaf's first block,
//	              then for each block that is not zero: its number, its 4,096 bytes)
//	root  SHA-256(byte 3, the leaves' hashes in order)
//
// Version 1 covers checksums, and counts a block with the checksum of zeros as zero:
//
//	leaf  SHA-256(byte 0, number of the leaf's first block,
//	              then for each block that is not zero: its number, its CRC32C (4 bytes))
//	root  SHA-256(byte 1, the leaves' hashes in order)
//
// Version 1 does not identify data: all blocks that end in their own CRC32C, for example,
// have one checksum. It is computed for the tags and clients that have no version 2 digest.
package content
