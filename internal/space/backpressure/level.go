package backpressure

import "strake/internal/layout"

// Level says how scarce space is for one volume.
type Level uint8

// The levels, from most room to least.
const (
	// Ample means that garbage is collected only when there is much of it, and slowly.
	Ample Level = iota
	// Filling means that the collector tolerates less garbage, and no longer yields to the application.
	Filling
	// Short means that the room is less than the headroom, or that some write waits. Writers return
	// the space that they do not use, and collectors empty one victim segment at a time.
	Short
	// Urgent means that writes depend on this volume's garbage. All of it is collected, at full speed.
	Urgent
)

// fillingHeadrooms is the room, in headrooms, below which a cell is filling up. Together with the reserve,
// that is a sixth of the tier. With less room, busy volumes could otherwise fill the tier with garbage.
const fillingHeadrooms = 3

// LevelOf returns the level that a volume's room alone implies.
func LevelOf(room, headroom int64) Level {
	switch {
	case room < headroom:
		return Short
	case room < fillingHeadrooms*headroom:
		return Filling
	}
	return Ample
}

// AmpleRoom returns how much of a room can be taken before the level is no longer Ample.
func AmpleRoom(room, headroom int64) int64 { return max(0, room-fillingHeadrooms*headroom) }

// Report is what a collector sends the leader before each round. Sizes are in bytes with parity.
// It travels as a pb.ReportSpaceRequest.
type Report struct {
	Needed      int64  // space needed by the live blocks that no snapshot holds
	Garbage     int64  // stored beyond what the volume and its snapshots need
	Reclaimable int64  // the part of the garbage that the collector expects to free
	WriteLimit  int64  // write throttle in bytes per second; 0 means unlimited
	Waiting     bool   // writes wait for a segment that was refused for lack of space
	Unmeasured  bool   // the snapshots could not be read this time, and may hold more garbage
	Shortage    uint64 // the last shortage for which the writer has returned its unused space
	Stamp       uint64 // version of the volume's snapshot set when the measurement began
	DataShards  uint8  // the k that the measurement assumed for relocated blocks
}

// Stuck reports whether writes wait for space that their own collector cannot free.
func (r *Report) Stuck() bool { return r.Waiting && r.Reclaimable == 0 }

// Answer is the leader's reply to a Report. It travels as a pb.ReportSpaceReply.
type Answer struct {
	Room         int64  // what the volume may still take, counting segments that are being deleted
	Headroom     int64  // the room that collectors try to keep; 0 if the leader predates reports
	Collect      bool   // this volume's garbage is needed now
	Unpaced      bool   // with Collect: the volume holds too small a share of the garbage for its writes to be slowed
	Shortage     uint64 // while some writer is stuck, the number of this out-of-space episode; otherwise 0
	Reclaiming   bool   // for a stuck writer: space may still be freed elsewhere
	DataShards   uint8  // the k that fits the servers that are up (only the healthy ones while space is ample)
	DownPermille int64  // the fraction of the tier that is on devices which are down
	// FullWidth means that relocations can count on the volume's own geometry, so narrow segments are worth rewriting.
	FullWidth bool
	// SmallShard is the shard length below which segments are worth merging, or 0 if none are now.
	SmallShard layout.ShardOffset
}

// Level returns the level of the volume that got the answer.
func (a *Answer) Level() Level {
	switch {
	case a.Collect:
		return Urgent
	case a.Shortage != 0:
		return Short
	}
	return LevelOf(a.Room, a.Headroom)
}
