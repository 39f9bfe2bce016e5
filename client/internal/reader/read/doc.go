// Package read plans reads and decides how they handle failures. It is pure: it does no I/O, starts no goroutine and
// reads no clock. The shell sends the requests that the package asks for, checks the replies with Request.Check, and
// reports the results.
//
// Normal reads. Start splits the pieces of a read into runs (parts of one unit of one stripe), groups them by shard,
// merges adjacent runs, and returns one Send per request. Each reply is checked block by block, for content and
// identity, against the sums that came with it (see package blocksum). When all requests have succeeded the read is
// Done. The data goes straight into the caller's buffer, without any other copy or allocation.
//
// Degraded. The runs of a failed request, and the bad blocks of a corrupt reply, are put into groups of runs with the
// same participants. A group requests the same rows from as many other participants as its stripes have data units, and
// replaces each participant that fails with another. One participant also sends its stripe headers, which hold the
// checksums of all units. Data units outside the mask are zeros and are not requested. When enough valid units have
// arrived, the shell decodes straight into the caller's buffer and verifies the result against the lost unit's own
// checksums. A mismatch means that some unit belongs to another stripe. All units are then requested again with their
// headers, which identify their stripes. Blocks that the failed decode took from the caller's buffer must then equal
// their second copies.
//
// Disputed. If a shard has no block at a location, or a different one than the map expects, the block is reconstructed
// as if it were corrupt. The other shards' headers then show whether the shard or the map is wrong.
//
// Late. When the shell reports a request as late, groups are started for it while it stays in flight. Whichever
// completes first wins, and the other is canceled. The request is canceled before anything is decoded into its buffer.
//
// Moved. The first shard of a segment that answers 'not here' or 'stale generation' triggers one Refresh of that
// segment's placement, after which the request is sent again. A second such answer counts as a failure.
//
// Invariants:
//
//	I1  Done is returned only when every block matched its CRC, and its hash and tag if
//	    the server sent them. A decoded block has no hash, but the blocks that it was decoded from do.
//	I2  Exactly one of Done and Fail is returned, after a Cancel for every request
//	    still in flight; no action follows.
//	I3  A group never waits for more units than it needs, except to hedge late ones.
//	I4  Equal pieces and events produce equal actions.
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
