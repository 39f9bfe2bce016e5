package backpressure

import "strake/internal/layout"

// SmallSegments is how many small data segments a collector leaves unmerged. It leaves as many again among
// those that snapshots hold.
const SmallSegments = 64

// smallShare makes a segment small below this part of a full one, which is 8 MiB of data by default.
const smallShare = 32

// SmallShard returns the shard length below which a segment is small, where full shards have a length.
func SmallShard(full layout.ShardOffset) layout.ShardOffset { return full / smallShare }

// SegmentsFor returns the most segments that hold so many bytes with parity if none of them is small.
func SegmentsFor(stored uint64, g layout.Geometry, small layout.ShardOffset) uint64 {
	return stored / max(uint64(small)*uint64(g.Shards()), 1)
}
