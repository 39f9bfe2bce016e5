// Package read plans reads and decides their way through failures. It is pure:
// no I/O, no goroutine, no clock. The shell sends what it is told to, checks
// replies with Request.Check, and reports what happened.
//
// Story of a read. Start cuts the pieces of a read into runs (parts of one unit
// of one stripe), groups them by shard, joins neighbours, and gives one Send
// per request. Each reply is checked block by block, for content and
// identity, against the sums that came with it (see package blocksum).
// When all requests are good the read is Done, and nothing was
// copied or allocated but what the caller's buffer holds.
//
// Gaps. Overwrites leave holes between the runs of a shard. A request reads over
// the short ones, so that the server makes one device read instead of many. If the
// server calls such a request corrupt, it is sent again without its gaps.
//
// Degraded. The runs of a request that failed, and the blocks of one that came
// back corrupt, are put into groups of runs with the same participants. A group
// asks as many other participants as its stripes have data units for the same
// rows, one of them with its stripe headers, which give the checksums of all
// units; it asks another participant for each that fails. Data units outside the
// mask are zeros and are not asked for. When enough units are right, the shell
// decodes straight into the caller's buffer and checks the result by the lost
// unit's own checksums. If that is wrong, a unit is of another stripe, and all are
// asked for again with their headers, which tell whose. Blocks that the failed
// decode took from the caller's buffer must then equal their second copies.
//
// Disputed. A shard that has another block at a place than the map names, or none,
// is decoded around like a corrupt one. The headers of the others then show which
// of the two is wrong.
//
// Late. A request said to be late gets its groups while it stays under way. The
// first to be complete wins and the other is canceled; the request is canceled
// before anything is decoded into its buffer.
//
// Moved. The first shard of a segment that answers 'not here' or 'stale
// generation' makes one Refresh of that segment's placement, after which the
// request is sent once more; the second such answer counts as a failure.
//
// Invariants:
//
//	I1  Done is given only when every block matched its CRC, and its hash and tag if
//	    the server sent them. A decoded block has no hash, but its sources have.
//	I2  Exactly one of Done and Fail is given, after a Cancel for every request
//	    still under way; no action follows.
//	I3  A group never waits for more units than it needs, but for late ones.
//	I4  Equal pieces and events give equal actions.
//	I5  A shard is never reported only because it contradicts a wrong map.
//
// # Design notes
//
//   - The hedge threshold derives from p99. With p95, one request in twenty would be late
//     by definition. A hedge is charged for every request that it sends, and these earn no
//     budget.
//   - A refusal for a deadline ends the read unless the hedge budget allows more. Always
//     trying other shards would multiply an overload by k.
//   - A read waits up to 10 s for unreachable servers, because several may restart at once,
//     and a file system goes read-only after an I/O error. It does not wait forever,
//     because permanent loss must become an error.
//   - At most 16 MiB are in flight per connection. Nothing measures the bandwidth-delay
//     product, which is smaller than that within a cell.
package read
