// Package scrub checks a chunk server's devices in the background. A scrub reads every shard
// once per cycle and verifies its checksums; a deep scrub also compares parity with data. Both
// add block hashes to older shards, and compare parity with data in those shards' segments.
// A sweep compares a device's shards with the metadata, removes orphans and reports missing
// shards. An inventory, right after the start, only reports missing shards. Findings go to the
// metadata leader, which orders the repairs.
//
// # Invariants
//
//	I1  A cycle reads all durable data of every shard that Scrubbed selects, unless the device was too
//	    busy for minutes. A busy device is never mistaken for a bad shard.
//	I2  After a restart a cycle resumes at the cursor. The cursor moves past a shard only once the
//	    leader has accepted its findings. A cycle's first shard is exempt, so that every run makes
//	    progress. That shard, and any that was postponed, then waits for the next cycle.
//	I3  A sweep looks for a shard only after the leader has named it. What it reports missing
//	    is therefore lost, whatever ran in the meantime.
//	I4  A stray shard is offered to the leader only if it is finalized, its list is the sealed
//	    one and every byte was verified. One that fails is left as it is.
//	I5  An inventory is done only once the leader has accepted a report of every shard that is
//	    placed on the device and is absent, or whose data file is missing or truncated.
//
// A cycle reads as fast as it must to end in time, or at Config.Rate when an operator
// requested it, always in the background class.
//
// Each device has one goroutine that scrubs, one that resends its reports, one that takes its
// inventory, and one that counts its shards without hashes. One more sweeps all devices. Close cancels them and waits.
package scrub
