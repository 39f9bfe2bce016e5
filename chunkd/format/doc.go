// Package format defines a chunk server's on-disk format: the superblock
// (superblock.go), the index keys and values (key.go, shard.go, mark.go) and the append
// log's records (logrecord.go).
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// It is pure: bytes in, values out. Each format starts with a drawing, then
// encode, decode and validate side by side. Numbers are little-endian in values
// and big-endian in keys, so that keys sort. Everything here is frozen within
// its version; a decoder refuses a version that it does not know, and any
// flipped bit. The samples in testdata were written when a version was frozen
// and are read by today's code.
//
// A device's directory:
//
//	SUPERBLOCK        two slots
//	LOCK              held by the process that has the device open
//	RESERVE           zeros, given up when the disk is really full
//	SCRUB             where the scrub goes on (cursor.go); may be missing
//	index/            Pebble: shards, stripes, tombstones, doubts, marks
//	log/N             the append log's files, N from 0, of fixed length
//	shards/SSSS-XX-GG one sparse data file per shard (see ShardFileName)
package format
