package state

import (
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
)

// The records of the state, and the results of a View. Package catalog documents them.
type (
	Row           = catalog.Row
	Eviction      = catalog.Eviction
	Usage         = catalog.Usage
	Stray         = catalog.Stray
	ClassRecord   = catalog.ClassRecord
	ReservationID = catalog.ReservationID
	Reservation   = catalog.Reservation
	Outlived      = catalog.Outlived
	Space         = catalog.Space
	CommandID     = catalog.CommandID
	Cell          = catalog.Cell
	Member        = catalog.Member
	Gap           = catalog.Gap
	DeviceState   = catalog.DeviceState
	Server        = catalog.Server
	Device        = catalog.Device
	DeviceWish    = catalog.DeviceWish
	Session       = catalog.Session
	Root          = catalog.Root
	Cut           = catalog.Cut
	Loss          = catalog.Loss
	Volume        = catalog.Volume
	SegmentState  = catalog.SegmentState
	Placement     = catalog.Placement
	Segment       = catalog.Segment
	ShardSeal     = catalog.ShardSeal
	Seal          = catalog.Seal
	Resumable     = catalog.Resumable
	VolumeRef     = catalog.VolumeRef
	OpenVolume    = catalog.OpenVolume
	Ancestor      = catalog.Ancestor
	SnapshotKind  = catalog.SnapshotKind
	Frozen        = catalog.Frozen
	Counts        = catalog.Counts
	Health        = catalog.Health
	LostSegments  = catalog.LostSegments
)

// The states of devices and segments, and the kinds of snapshots.
const (
	DeviceUp          = catalog.DeviceUp
	DeviceLimping     = catalog.DeviceLimping
	DeviceDraining    = catalog.DeviceDraining
	DeviceDown        = catalog.DeviceDown
	DeviceDead        = catalog.DeviceDead
	WishNone          = catalog.WishNone
	WishDrained       = catalog.WishDrained
	WishRemoved       = catalog.WishRemoved
	Allocated         = catalog.Allocated
	Open              = catalog.Open
	Sealed            = catalog.Sealed
	Finalized         = catalog.Finalized
	Dropped           = catalog.Dropped
	PlainSnapshot     = catalog.PlainSnapshot
	TagSnapshot       = catalog.TagSnapshot
	AutomaticSnapshot = catalog.AutomaticSnapshot
)

// Limits of commands and of the state.
const (
	MaxCommandBytes  = catalog.MaxCommandBytes
	MaxServerDevices = catalog.MaxServerDevices
	MaxText          = catalog.MaxText
	MaxUndecided     = catalog.MaxUndecided
	MaxRootPage      = catalog.MaxRootPage
	MaxAllocate      = catalog.MaxAllocate
	MaxSegmentList   = catalog.MaxSegmentList
	MaxUnsealed      = catalog.MaxUnsealed
	MaxCuts          = catalog.MaxCuts
	MaxLosses        = catalog.MaxLosses
	MaxRecent        = catalog.MaxRecent
	MaxGroup         = catalog.MaxGroup
	MaxSnapshots     = catalog.MaxSnapshots
	MaxHolds         = catalog.MaxHolds
	MaxPins          = catalog.MaxPins
	DigestBytes      = catalog.DigestBytes
	MaxPage          = catalog.MaxPage
	MaxBadParity     = catalog.MaxBadParity
	MaxReservations  = catalog.MaxReservations
	MinTTL           = catalog.MinTTL
	MaxTTL           = catalog.MaxTTL
	MaxJob           = catalog.MaxJob
	FirstCounted     = catalog.FirstCounted
)

// RecordOf converts a class to its stored form.
func RecordOf(c qos.Class) ClassRecord { return catalog.RecordOf(c) }
