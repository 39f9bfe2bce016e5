package placement

import "strake/internal/layout"

// ShardLength returns the shard length of a volume's next segment. It is 4 MiB for the first segment and doubles with
// each one that the volume has, up to the cell's shard length. A small volume therefore reserves little space, and a
// large one has few segments. atLeast is the length that a relocated stripe needs, and overrides the cell's limit.
func ShardLength(segments uint64, cell, atLeast layout.ShardOffset) layout.ShardOffset {
	n := min(layout.ShardOffset(layout.FirstShardLength), cell)
	for ; segments > 0 && n < cell; segments-- {
		n = min(2*n, cell)
	}
	whole := (atLeast + layout.BlockSize - 1) / layout.BlockSize * layout.BlockSize
	return min(max(n, whole), layout.MaxShardLength)
}
