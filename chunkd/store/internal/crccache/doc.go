// Package crccache caches the block sums of indexed stripes, so that a read need not go to the
// index. Entries never become stale: their key includes the shard's version, which changes whenever
// its checksums may have. Safe for concurrent use.
package crccache
