// Package readcache keeps the blocks that a chunk server's clients read repeatedly. Data files
// bypass the page cache, so this is the server's only cache of data.
//
// Invariants:
//
//	I1  The cache never takes more memory than it was given. It holds no pointers and lives
//	    outside the Go heap.
//	I2  Nothing is ever invalidated. A block is cached under a Version, and the store gives a shard
//	    a new Version whenever its bytes may change. Blocks of old versions age out.
//	I3  A block is admitted only if the caller confirms that it is valid.
//
// # Admission and eviction
//
// A block is admitted on its second miss. Once the cache is full, the second miss counts only if
// it comes before a cache's worth of other misses. A scan, or an epoch over a data set larger than
// the cache, therefore costs no copy and evicts nothing. Eviction is CLOCK, with a small count of
// hits for each block.
//
// # Concurrency
//
// The cache is split into partitions by region, 256 KiB of a shard. Hits share a partition's lock.
package readcache
