package backpressure

import "strake/internal/layout"

// Floor is the part of each device that an allocation must leave free. The leader applies it to
// the figures of heartbeats, and the chunk servers enforce that of its purpose exactly.
type Floor struct {
	Permille uint64
	Purpose  layout.Purpose
}

// The floors, from the top. The three that chunk servers enforce are those of [layout.Purpose.Kept].
var (
	DataFloor = Floor{50, layout.ForData}
	// EmergencyFloor is a longest shard above RebuildFloor, which nothing else can keep from rebuilds.
	EmergencyFloor = Floor{35, layout.ForUpkeep}
	// RebuildFloor is three shards of the least length above IndexFloor: those that a writer has open.
	RebuildFloor = Floor{27, layout.ForUpkeep}
	// IndexFloor is for the index of a file system, because removing a file takes a write to it.
	IndexFloor = Floor{25, layout.ForUpkeep}
	// CollectorFloor is a longest shard below IndexFloor, with a margin for the age of a heartbeat.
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
