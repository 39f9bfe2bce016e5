package backpressure

import "strake/internal/layout"

// SmallSegments is how many small data segments a collector leaves unmerged. The same limit applies
// separately to the segments that snapshots hold.
const SmallSegments = 64

// A segment is small if it is less than 1/smallShare of a full one. By default that is 8 MiB of data.
const smallShare = 32

// SmallShard returns the shard length below which a segment is small, given the length of a full shard.
func SmallShard(full layout.ShardOffset) layout.ShardOffset { return full / smallShare }

// SegmentsFor returns the largest number of segments that the stored bytes, parity included, can occupy if
// no segment is small.
func SegmentsFor(stored uint64, g layout.Geometry, small layout.ShardOffset) uint64 {
	return stored / max(uint64(small)*uint64(g.Shards()), 1)
}
