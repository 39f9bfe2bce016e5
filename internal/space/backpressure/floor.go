package backpressure

import "strake/internal/layout"

// Floor is the part of each device that an allocation must leave free. The leader applies it to
// the free space reported in heartbeats. The chunk servers enforce the floor of its Purpose exactly.
type Floor struct {
	Permille uint64
	Purpose  layout.Purpose
}

// The floors, from the top. The three that chunk servers enforce are those of [layout.Purpose.Kept].
var (
	DataFloor = Floor{50, layout.ForData}
	// EmergencyFloor lies one longest shard above RebuildFloor. The space between the two stays available
	// to rebuilds.
	EmergencyFloor = Floor{35, layout.ForUpkeep}
	// RebuildFloor lies three minimum-length shards above IndexFloor, which leaves room for the shards that
	// a writer has open.
	RebuildFloor = Floor{27, layout.ForUpkeep}
	// IndexFloor is for the index of a file system, because removing a file takes a write to it.
	IndexFloor = Floor{25, layout.ForUpkeep}
	// CollectorFloor lies one longest shard below IndexFloor, plus a margin for stale heartbeat statistics.
	CollectorFloor = Floor{15, layout.ForNeed}
	LastFloor      = Floor{10, layout.ForNeed}
)

// Bytes returns how much of a device of a size must stay free.
func (f Floor) Bytes(total uint64) uint64 { return total / 1000 * f.Permille }

// deviceShare makes the longest shard 0.78% of a device, which is less than the 1% between
// IndexFloor and CollectorFloor.
const deviceShare = 128

// LongestShard returns the longest shard on devices of a size. It holds at least one whole unit.
func LongestShard(deviceBytes int64) layout.ShardOffset {
	return WholeBlocks(max(deviceBytes/deviceShare, layout.MaxUnit))
}

// WholeBlocks rounds a length down to whole blocks.
func WholeBlocks(n int64) layout.ShardOffset {
	return layout.ShardOffset(n / layout.BlockSize * layout.BlockSize)
}
