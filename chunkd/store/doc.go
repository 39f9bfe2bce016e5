// Package store keeps the shards of one chunk server device: their units, stripe headers, fences
// and seals. Everything is in one directory, which it accesses only through package vfs.
//
// The store knows nothing of volume owners, tokens, classes or the network. It gives readers the
// sums with which they verify its blocks (see proto/blocksum), and does not start repairs.
//
// This package holds the operations. Its parts are under internal: device (access to the disk),
// index, applog (the log of small appends), datafile, crccache, shardtable, shardread and reclaim.
//
// # Where a unit is
//
// Append writes a large unit to the shard's data file, with direct I/O where possible. Sync makes
// the file durable and then commits the stripe records in one synced index batch.
//
// Append keeps a small unit in memory. Sync writes the pending units of all its shards to the append log, in
// one durable write or in pieces followed by a sync. The log record is authoritative, so no index write is
// needed. When a log file is full, the mover writes its units from memory to the data files, syncs those, and
// commits one synced index batch. Only then are the log file and the memory reused. Small units that form long
// runs by the time of their Sync bypass the log and are handled like large ones.
//
//	            Append         Sync                          move
//	large  ---> data file ---> fdatasync, record in index
//	small  ---> memory    ---> log, fdatasync           ---> data file, fdatasync, record in index
//
// # Invariants
//
// Check verifies those that concern stored state. A doubt is an index record that marks a once durable
// stripe as damaged. A doubtful shard may have lost durable stripes and does not know which.
//
//	I1  A stripe record is in the index only if its unit is durable in the data file. So a stripe
//	    without a record was never durable (or is in the log, I5). A unit that does not match its
//	    record is corrupt, and is reported to recovery as "unknown", not as "never had it".
//	I2  The in-memory table agrees with the index on each shard. Only a fence may be higher in
//	    memory, which can only reject more requests.
//	I3  Before Fence lists a shard, the fence is durable and all the shard's stripes are durable
//	    and in the index. No append is admitted afterwards.
//	I4  The stripes of a shard do not overlap, and offsets ascend with seqs.
//	I5  Every stripe that is in the log but not in the index has an entry in memory. A log file is
//	    reused only when none of its records is needed, and the log never exceeds its size limit.
//	    A damaged durable record leaves a doubt; a missing one makes every open shard doubtful.
//	I6  A deleted shard leaves only a tombstone once its file is freed, and a deleted generation is never recreated.
//	I7  The space charged is the sum over all shards: the full length while a shard can grow, and
//	    the bytes stored once it is finalized.
//	I8  A finalized shard's file has the length in its seal. Bytes outside stripes read as zeros.
//	I9  The incarnation only increases. It is in the index and in both superblock slots before
//	    Open returns. Open rejects an index that is behind the superblock.
//	I10 After the first failed fsync, log write or index operation, all calls return Unavailable.
//	I11 A data file gets only direct I/O, if its file system supports that. Linux can fail the
//	    sync of a healthy device if buffered and direct writes are mixed.
//	I12 A stripe record has block hashes only if the superblock durably says so, and that happens only
//	    when Options.BlockHashes permits it. Until then an older program can open the device.
//
// # Concurrency
//
// Locks are taken in this order: moveMu, Shard.SyncMu (by key), Shard.Mu, then the lock of the table, the log
// or the file cache, which are leaves. Appends and reads of one shard run concurrently. Shard.Mu is held
// across I/O only in admit.go. A fence, finalize or delete has exclusive access to its shard, which excludes
// everything but reads. One goroutine is the mover, and one frees deleted files; Close waits for them.
//
// The store's own writes (log, index, moves and their syncs) wait for the device's scheduler
// (Queue), in pieces, while they hold shards. An append that the scheduler has dispatched may wait
// for such a shard, so the Queue's wait has a timeout; otherwise the two could deadlock.
//
// # What is assumed of the disk
//
// As package vfs specifies, unsynced writes may be lost, kept or torn at sector boundaries, in any
// order. Synced writes survive.
//
// # Known limits
//
// If the log's last batch is corrupted between its sync and the next power cut, it looks torn. Its stripes are
// then treated as never durable, unless a later index batch recorded that the batch was durable.
package store
