package state

import "strake/meta/state/internal/event"

// Event says what a command changed.
type Event = event.Event

// The events. Package event documents them.
type (
	CellFormed         = event.CellFormed
	CellRestored       = event.CellRestored
	ClassChanged       = event.ClassChanged
	ClassRemoved       = event.ClassRemoved
	DeviceRemoved      = event.DeviceRemoved
	DeviceStateChanged = event.DeviceStateChanged
	DrainBegun         = event.DrainBegun
	EpochClosed        = event.EpochClosed
	LeaseExpired       = event.LeaseExpired
	LeaseReleased      = event.LeaseReleased
	LeaseTaken         = event.LeaseTaken
	LossAccepted       = event.LossAccepted
	RebalanceBegan     = event.RebalanceBegan
	RebalanceEnded     = event.RebalanceEnded
	RecoveryBlocked    = event.RecoveryBlocked
	ReservationEnded   = event.ReservationEnded
	ReservationMade    = event.ReservationMade
	ReservationRenewed = event.ReservationRenewed
	RootRecorded       = event.RootRecorded
	SegmentAllocated   = event.SegmentAllocated
	SegmentDeleted     = event.SegmentDeleted
	SegmentDropped     = event.SegmentDropped
	SegmentFinalized   = event.SegmentFinalized
	SegmentOpened      = event.SegmentOpened
	SegmentRetired     = event.SegmentRetired
	SegmentSealed      = event.SegmentSealed
	ServerForgotten    = event.ServerForgotten
	ServerRegistered   = event.ServerRegistered
	ServerWentDown     = event.ServerWentDown
	ServerWentUp       = event.ServerWentUp
	SessionEnded       = event.SessionEnded
	SessionOpened      = event.SessionOpened
	ShardLost          = event.ShardLost
	ShardRepaired      = event.ShardRepaired
	ShardReplaced      = event.ShardReplaced
	SnapshotCreated    = event.SnapshotCreated
	SnapshotGone       = event.SnapshotGone
	SnapshotRemoved    = event.SnapshotRemoved
	TagHeld            = event.TagHeld
	TagReady           = event.TagReady
	VolumeCloned       = event.VolumeCloned
	VolumeCreated      = event.VolumeCreated
	VolumeFlattened    = event.VolumeFlattened
	VolumeGone         = event.VolumeGone
	VolumePurged       = event.VolumePurged
	VolumeRemoved      = event.VolumeRemoved
	VolumeResized      = event.VolumeResized
	VolumeRolledBack   = event.VolumeRolledBack
	VolumeUndeleted    = event.VolumeUndeleted
)
