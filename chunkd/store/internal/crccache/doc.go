// Package crccache caches the block checksums of finalized shards, so that a read need not go to
// the index. Entries never become stale, because a finalized shard is immutable. Safe for
// concurrent use.
package crccache
