// Package format defines a chunk server's on-disk format: the superblock
// (superblock.go), the index keys and values (key.go, shard.go, mark.go) and the append
// log's records (logrecord.go).
//
// The package is pure: it converts between bytes and values. Each format starts with a drawing, followed by its
// encoder, decoder and validation. Numbers are little-endian in values, and big-endian in keys so that keys sort.
// Every format is frozen within its version. A decoder rejects an unknown version, and any flipped bit. The
// samples in testdata were written when each version was frozen, and the current code must read them.
//
// A device's directory:
//
//	SUPERBLOCK        two slots
//	LOCK              held by the process that has the device open
//	RESERVE           zeros; released when the disk is completely full
//	SCRUB             where the scrub resumes (cursor.go); may be missing
//	FINDINGS          what the scrub has found; may be missing
//	METAS             the last known addresses of the metadata servers; may be missing
//	RESTORED          the number of the latest metadata restore, if there was one
//	LEVEL             the format level that the device may hold, once the cell is finalized
//	index/            Pebble: shards, stripes, tombstones, doubts, marks
//	log/N             the append log's files, N from 0, of fixed length
//	shards/SSSS-XX-GG one sparse data file per shard (see ShardFileName)
package format
