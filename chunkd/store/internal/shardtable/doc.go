// Package shardtable holds what the store knows of its shards in memory. The Table has a compact
// Row for every shard and accounts for their space. A shard that is in use also has a Shard:
// the stripes that are not in the index yet, and the gate that lets a fence, finalize or
// delete run alone.
//
// Locks are taken in this order: Shard.SyncMu (by key), Shard.Mu, the Table's own.
package shardtable
