// Package fill writes stripes to a segment that is not part of a writer's log, and makes them
// durable. It does not fail over: after an error the caller drops the segment and starts again.
// Recovery uses it for the tail of a log, and compaction for the blocks of snapshots.
package fill
