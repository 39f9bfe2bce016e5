// Package shardread reads the blocks, checksums and stripe headers of a store's shards, wherever
// they are: in a data file, in memory, in the append log or in a cache. It changes no shard.
//
// Reader's methods block. A Source is for callers that do the device reads themselves, through a
// vfs.Engine.
//
// Both caches are keyed by a shard's version (shardtable.Row), which changes with every repair,
// rebuild and finalization. A read that overlaps such a change fills them under the old version, which no
// later read looks up.
package shardread
