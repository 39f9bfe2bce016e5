// Package journal stores a kv.Tree on an index volume, as a checkpoint and a log of batches.
//
// # Format, versions 1 to 3
//
//	0       the superblock; zeros in a new volume
//	4 GiB   checkpoint area 0
//	8 GiB   checkpoint area 1
//	12 GiB  the log, a ring of 4 GiB
//
// The superblock and each batch are a record: a header of 40 bytes, a payload, and zeros up to the next 4 KiB.
// The header is little-endian:
//
//	0   "STRAKEFS"
//	8   the format version of the rows after the batch, or of the checkpoint; 32 bits
//	12  the CRC32C of the rest of the header and the payload
//	16  a log position in bytes: a batch's own, or in the superblock where the log begins
//	24  the clock after the batch, or of the checkpoint
//	32  the payload's length
//
// A batch's payload is a sequence of kv entries. The superblock's is the checkpoint's area and its length, 64 bits
// each. A checkpoint is all entries in order.
//
// A volume verifies its blocks, and keeps a prefix of its writes through a crash. So the superblock needs no second
// copy, and the first record that does not match its position or checksum is the end of the log.
package journal
