package reconcile

import (
	"time"

	"strake/internal/layout"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// Task is one thing for the leader to do: one of the structs below, by value.
type Task interface{ key() key }

// key identifies a task by its kind and its subject.
type key struct {
	kind kind
	id   uint64
}

type kind uint8

const (
	kindServer kind = iota
	kindSession
	kindGiveBack
	kindRecover
	kindDelete
	kindFinalize
	kindPurge
	kindGiveUp
	kindRebuild
	kindFree
	kindDigest
	kindBalance
	kindClean
	kindFlatten
	kinds
)

// MarkServer asks the leader to propose state.SetServerState for the incarnation of the server that was evaluated.
type MarkServer struct {
	Server     layout.ServerID
	Up         bool
	Registered uint64
	Silent     time.Duration // if Up is false, the time since its last heartbeat
}

// ExpireSession asks the leader to propose state.ExpireSession.
type ExpireSession struct {
	Session layout.SessionID
	Silent  time.Duration
}

// GiveBack asks the leader to propose state.DropSegments for a segment whose shards were not created in time. The
// leader that began the allocation is gone or stuck.
type GiveBack struct{ Segment layout.SegmentID }

// Recover asks a chunk server to recover a volume that lost its writer.
type Recover struct {
	Volume layout.VolumeID
	Server layout.ServerID // runs the job; it is up in the replicated state
	Reason string
}

// Delete asks the leader to delete the segment's shards and then propose state.MarkDeleted. Shards lists those whose
// deletion must be confirmed. Shards on dead devices are already gone.
type Delete struct {
	Segment layout.SegmentID
	Shards  []Shard
}

// Finalize asks the leader to send the seal to the shards and then propose state.MarkFinalized.
type Finalize struct {
	Segment layout.SegmentID
	Shards  []Shard
}

// Purge asks the leader to propose state.PurgeVolume.
type Purge struct{ Volume layout.VolumeID }

// Free asks the leader to propose state.FreeSegments.
type Free struct{ Volume layout.VolumeID }

// Digest asks a chunk server to compute a tag's content digest.
type Digest struct {
	Snapshot layout.SnapshotID
	Server   layout.ServerID // runs the job; it is up in the replicated state
}

// Clean asks a chunk server to clean or flatten a volume that has no writer.
type Clean struct {
	Volume layout.VolumeID
	Server layout.ServerID // runs the job; it is up in the replicated state
	Reason string
}

// Flatten asks the leader to propose state.FlattenVolume.
type Flatten struct{ Volume layout.VolumeID }

// GiveUp asks the leader to declare a device dead, by proposing state.ChangeDevices with GiveUpDevice for the
// incarnation of the server that was evaluated.
type GiveUp struct {
	Device     layout.DeviceID
	Registered uint64
	Gone       time.Duration
}

// EndRebalance asks the leader to propose state.Rebalance, to end the rebalance that began at the log index Began.
type EndRebalance struct {
	Began uint64
	Why   string
}

// Rebuild asks a chunk server to rebuild one shard of a finalized segment. After a rebuild on another
// device, the leader proposes state.ReplaceShard and then deletes the old shard. After a repair in
// place, it proposes state.MarkSound.
type Rebuild struct {
	Segment layout.SegmentID
	Shard   layout.ShardIndex
	Old     state.Placement // the placement in the replicated state
	InPlace bool
	Device  layout.DeviceID // the target; with InPlace, the current device
	Server  layout.ServerID // the target's server, which does the work
	Spare   int             // shards that the segment can still lose; negative if too few are left
	Urgent  bool            // a shard is lost, and the segment has little redundancy left; see Urgent
	Move    bool            // the shard is not lost; it only moves
	Balance bool            // the move is for a rebalance
	Bytes   int64           // the most bytes that the shard may hold
	// Relieves has the limits of the segment's spacing that the shard no longer breaks after the move, if that is
	// the reason for the move.
	Relieves topology.Crowding
	// Sources lists the shards that can be read. Intact shards come first, including the old copy if it is intact.
	// Shards that are marked lost follow, because parts of them may be good.
	Sources []Source
}

// growth returns the most bytes by which the task fills its target.
func (t *Rebuild) growth() uint64 {
	if t.InPlace {
		return 0
	}
	return uint64(t.Bytes)
}

// Source is one shard that may be read.
type Source struct {
	Shard
	Doubtful bool // marked lost
}

// Shard is the location of one shard of a task.
type Shard struct {
	Index     layout.ShardIndex
	Server    layout.ServerID
	Placement state.Placement
}

func (t MarkServer) key() key    { return key{kindServer, uint64(t.Server)} }
func (t ExpireSession) key() key { return key{kindSession, uint64(t.Session)} }
func (t GiveBack) key() key      { return key{kindGiveBack, uint64(t.Segment)} }
func (t Recover) key() key       { return key{kindRecover, uint64(t.Volume)} }
func (t Delete) key() key        { return key{kindDelete, uint64(t.Segment)} }
func (t Finalize) key() key      { return key{kindFinalize, uint64(t.Segment)} }
func (t Purge) key() key         { return key{kindPurge, uint64(t.Volume)} }
func (t Free) key() key          { return key{kindFree, uint64(t.Volume)} }
func (t Digest) key() key        { return key{kindDigest, uint64(t.Snapshot)} }
func (t Clean) key() key         { return key{kindClean, uint64(t.Volume)} }
func (t Flatten) key() key       { return key{kindFlatten, uint64(t.Volume)} }
func (t GiveUp) key() key        { return key{kindGiveUp, uint64(t.Device)} }
func (t EndRebalance) key() key  { return key{kindBalance, t.Began} }
func (t Rebuild) key() key       { return key{kindRebuild, uint64(t.Segment)} }
