// Package rebuild reconstructs lost shards from the other shards of their segment, and
// repairs corrupt ones in place. The metadata leader decides what is rebuilt, where and from
// which sources, and records the new shard in the placement. This package does the work.
//
// # Steps
//
//	create the shard at the new generation   no placement names it yet, so it has no readers
//	list a complete source's headers         their digest must be the seal's
//	read d units of each stripe              many stripes per request, each unit checked
//	decode, and check against the header     wrong bytes never reach the disk
//	write, fdatasync, then log the records   sync and log cover many batches at once
//	read everything back from the device     and check it against the headers
//	finalize                                 the shard's own digest must be the seal's
//	reply                                    the leader then updates the placement
//
// A repair does the same in the existing shard and skips units that read correctly. It needs
// no new generation, because a sealed stripe has only one content. A stripe with too few
// intact units is decoded row by row from its intact blocks. If every unit reads correctly, the
// repair compares the shard with the others, and replaces the blocks that the comparison shows to be wrong.
//
// A row with fewer than k good blocks becomes a hole: its block is not written and fails its
// checksum like any corrupt one, while the rest of the shard is rebuilt. The reply is then an
// error with a count of the holes, and the leader keeps the shard marked lost.
//
// # Invariants
//
//	I1  Every byte written was checked against a header from a list whose digest is the seal's.
//	I2  A rebuild reports success only after the shard is durable, read back correctly and
//	    finalized, because the leader may then delete another copy. No copy is deleted in
//	    favour of a shard that lacks one of its blocks.
//	I3  A failed rebuild removes its new shard, unless the shard was ever finalized. A finalized
//	    shard may be in the placement, so only a sweep removes it. A retry reuses a shard that
//	    a crash left behind.
//	I4  One task at a time works on a shard: rebuilds, scrubs and sweeps all Claim it.
//
// # Rate
//
// Device I/O goes through the device's scheduler in the background class, in quanta, bypassing the page
// cache. The scheduler slows it down while a latency target is missed (sched.Tag.Upkeep), and Config.Rate
// limits it further. Neither applies to a segment that has no redundancy left.
//
// # Concurrency and memory
//
// RebuildShards runs as many rebuilds at once as the leader requests. Each holds its shard's
// headers (2 MiB at the default shard length, at most about 34 MiB) and one batch of about
// 5 MiB, whose buffers the next rebuild reuses.
package rebuild
