// Package janitor keeps a chunk server's shards whole: it makes lost shards again
// from the others, puts rotten bytes right, reads everything now and then, and
// removes what nothing needs any more.
//
// It decides nothing that others must know of. What is to be made, where, and
// from which sources, the metadata leader says; when a shard counts, the leader
// records; what may be removed, the leader answers. The janitor owns the work:
// lists, reads, decoding, proofs and pace.
//
// # A rebuild
//
//	create at the new generation      nobody reads it: no placement names it
//	list a whole source's headers     its digest must be the seal's
//	read d units of each stripe       many stripes a request, from any d of its
//	                                  participants, each held against the header
//	decode, hold against the header   wrong bytes never reach the disk
//	fill; fdatasync, then records     the last two for many batches together
//	read all of it back               from the device, held against the headers
//	mend: the own list's digest must be the seal's; finalized
//	-> the answer; the leader then compares and sets the placement
//
// A repair is the same in the shard's own place: units that read right are left
// alone. It needs no new generation, as a sealed stripe has one content. A stripe
// with too few whole units is decoded row by row, from the blocks that are right.
//
// A row with fewer than k good blocks becomes a hole: its block is not written and fails
// its checksum like any corrupt one, while the rest of the shard is rebuilt. The answer is
// then an error with a count of the holes, and the leader keeps the shard marked lost.
//
// # Invariants
//
//	I1  No byte is written that was not held against the checksum in a header of
//	    a list whose digest is the seal's.
//	I2  A shard is answered for only after it is durable, every byte of it read back
//	    right, and finalized: another copy may be deleted for it. None is deleted for a
//	    shard with holes that has a block which this one lacks.
//	I3  A rebuild that fails removes its new shard, unless that was ever finalized: then it
//	    may be placed, and only CheckShards' answer removes it. A repeat takes over what a crash left.
//	I4  One task at a time works on a shard of this server, removal included.
//	I5  A scrub cycle reads what is durable of every shard that counts, unless a device was too busy
//	    for minutes; what it finds it reports, and repairs nothing by itself. That a
//	    device is busy says nothing of a shard. After a restart it goes on behind the
//	    cursor, which passes no shard whose findings were not taken, but for a cycle's
//	    first: so each life gets further. That one, and any that was put off, then wait a lap.
//	I6  A sweep looks for what the state places on a device only after the state
//	    named it: what it reports missing then is lost, whatever ran meanwhile.
//	I7  A stray is offered only when it is finalized, its list is the sealed one and
//	    every byte was read. One that fails stays as it is.
//
// # Pace
//
// All work at devices passes their schedulers under the background class, in
// quanta and past the page cache, and they slow it down while a latency target can't be
// met (sched.Tag.Upkeep). On top, rebuilds have a ceiling, in bytes a second of this server
// (Config); that of a segment that can lose no more shard has neither. A scrub reads what its
// cycle needs to end in its time, and as fast as Config says when it is asked for.
//
// # Concurrency
//
// A call of RebuildShards runs on its caller's goroutines, as many at once as the
// leader asks for. Each device has a goroutine that scrubs and one that repeats its reports, and the janitor one
// that sweeps, as does a scrub that is asked for.
// Close ends them and waits, as it waits for calls under way. A
// connection to a source belongs to one request at a time; idle ones wait in the
// pool, a few for each address.
//
// Memory: a task holds its shard's headers (at most some 34 MiB, for a shard of
// 1 GiB in 4 KiB units; 2 MiB for one of the default length) and one batch,
// 5 MiB as a rule, which it hands on to the next task.
package janitor
