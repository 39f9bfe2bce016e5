// Package alloc allocates segments for writers.
//
// An allocation has three steps. The leader places the segments and records them in one
// log entry, creates their shards in parallel, and records in a second entry that they are
// open. So a segment that a writer gets has all its shards. If a shard cannot be created,
// its segment is dropped and deleted later, and the allocation tries again without that
// device, or with shorter shards if the device was short of space.
//
// A new writer has no latency measurements with which to detect a slow server. So if a write waits for a
// segment and space is ample, the leader itself abandons a server that takes far longer than all others to
// create its shards.
//
// A retry under the same command id gets the segments of the first call.
package alloc
