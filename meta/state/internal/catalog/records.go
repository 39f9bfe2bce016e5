package catalog

import (
	"strake/internal/layout"
	"strake/proto/stripe"
)

// CommandID identifies a command. The client chooses it at random. A retry returns the first result, and a
// different command with the same ID is a conflict. Zero is for naturally idempotent commands, which are not
// remembered. Commands that create something reject zero.
type CommandID uint64

// Cell is the cell's identity; ID is 0 before FormCell.
type Cell struct {
	ID          layout.CellID      `cbor:"1,keyasint"`
	ShardLength layout.ShardOffset `cbor:"2,keyasint"`
	Members     []Member           `cbor:"3,keyasint,omitempty"` // metadata servers that were seen, by address
	Restored    []Gap              `cbor:"4,keyasint,omitempty"` // one for each restoration from a backup
	// Rebalancing is the log index at which the running rebalance began, or 0 if none is running.
	Rebalancing uint64 `cbor:"5,keyasint,omitempty"`
}

// Member describes a metadata server's data directory. A stale copy has the same Directory and a lower Life.
type Member struct {
	Address   string `cbor:"1,keyasint"`
	Directory uint64 `cbor:"2,keyasint"` // random ID, chosen at first use
	Life      uint64 `cbor:"3,keyasint"` // incarnation; grows at each start and periodically
}

// Gap is the range (After, Last] of segment IDs that may have been issued between a backup and its restore.
// The contents of those segments are unknown.
type Gap struct {
	After layout.SegmentID `cbor:"1,keyasint,omitempty"`
	Last  layout.SegmentID `cbor:"2,keyasint"`
}

// Unknown reports whether a segment may have been allocated between a backup and its restore.
func (c *Cell) Unknown(id layout.SegmentID) bool {
	for _, g := range c.Restored {
		if id > g.After && id <= g.Last {
			return true
		}
	}
	return false
}

// Older reports whether a segment predates the last restore, so that its record may be out of date.
func (c *Cell) Older(id layout.SegmentID) bool {
	return len(c.Restored) > 0 && id <= c.Restored[len(c.Restored)-1].Last
}

// Member returns the record of the metadata server at an address, or zero if there is none.
func (c *Cell) Member(address string) Member {
	for _, m := range c.Members {
		if m.Address == address {
			return m
		}
	}
	return Member{}
}

// DeviceState says what a device may be used for.
type DeviceState uint8

// States of a device. The numbers are stored, and never change.
const (
	DeviceUp       DeviceState = 0 // takes new shards
	DeviceLimping  DeviceState = 1 // slow; serves, but takes new shards only as a last resort
	DeviceDraining DeviceState = 2 // being emptied, takes no new shards
	DeviceDown     DeviceState = 3 // does not serve; may come back
	DeviceDead     DeviceState = 4 // its shards are lost; registering revives it, unless it was removed
)

// String returns the state's name as the command line prints it.
func (s DeviceState) String() string {
	names := [...]string{"up", "limping", "draining", "down", "dead"}
	if int(s) < len(names) {
		return names[s]
	}
	return "unknown"
}

// Server is a chunk server as it registered.
type Server struct {
	ID             layout.ServerID   `cbor:"1,keyasint"`
	UUID           layout.UUID       `cbor:"2,keyasint,omitempty"`
	DataAddress    string            `cbor:"3,keyasint,omitempty"`
	ControlAddress string            `cbor:"4,keyasint,omitempty"`
	Domain         string            `cbor:"5,keyasint,omitempty"` // zone/rack/host, outermost first
	Version        string            `cbor:"6,keyasint,omitempty"` // software version
	Up             bool              `cbor:"7,keyasint,omitempty"`
	Registered     uint64            `cbor:"8,keyasint,omitempty"` // log index of its last registration; identifies that run
	Devices        []layout.DeviceID `cbor:"9,keyasint,omitempty"`
}

// Device is one device of a server. The byte counts are approximate: only large changes are recorded.
type Device struct {
	ID          layout.DeviceID    `cbor:"1,keyasint"`
	UUID        layout.UUID        `cbor:"2,keyasint,omitempty"`
	Server      layout.ServerID    `cbor:"3,keyasint,omitempty"`
	Path        string             `cbor:"4,keyasint,omitempty"`
	Total       uint64             `cbor:"5,keyasint,omitempty"`
	Used        uint64             `cbor:"6,keyasint,omitempty"`
	Reserved    uint64             `cbor:"7,keyasint,omitempty"` // promised to shards beyond what is stored
	Incarnation layout.Incarnation `cbor:"8,keyasint,omitempty"`
	State       DeviceState        `cbor:"9,keyasint,omitempty"`
	// Wish is the state that the administrator requested. Unlike State, it persists while the device is down.
	Wish DeviceWish  `cbor:"10,keyasint,omitempty"`
	Tier layout.Tier `cbor:"11,keyasint,omitempty" since:"9"`
}

// DeviceWish is the administrator's requested state for a device. The numbers are stored, and never change.
type DeviceWish uint8

// Requested states. A removed device is permanently dead.
const (
	WishNone    DeviceWish = 0
	WishDrained DeviceWish = 1
	WishRemoved DeviceWish = 2
)

// Session is a client's session with the metadata service.
type Session struct {
	ID    layout.SessionID `cbor:"1,keyasint"`
	Owner string           `cbor:"2,keyasint,omitempty"` // for display: host, pid, program
	// Janitor marks a maintenance session. Ordinary sessions take its leases without force.
	Janitor bool `cbor:"3,keyasint,omitempty"`
	// Pins lists the snapshots that the session has open, sorted by ID.
	Pins []layout.SnapshotID `cbor:"4,keyasint,omitempty"`
	// Tenant is the tenant that the client is confined to, if any.
	Tenant string `cbor:"5,keyasint,omitempty" since:"9"`
	// ReadOnly says that the client has read-only access.
	ReadOnly bool `cbor:"6,keyasint,omitempty" since:"10"`
}

// Root is the entry point of a map checkpoint. Number 0 means that there is none.
type Root struct {
	Number layout.RootNumber `cbor:"1,keyasint"`
	Covers layout.Seq        `cbor:"2,keyasint,omitempty"`
	Page   []byte            `cbor:"3,keyasint,omitempty"` // opaque, at most MaxRootPage bytes
	// The writer counts these blocks for reports and for planning garbage collection. Live counts all blocks
	// that the map refers to. Own counts those of them in the volume's own segments. Pages counts the blocks
	// of map pages in its own map segments.
	Live  uint64 `cbor:"4,keyasint,omitempty"`
	Own   uint64 `cbor:"5,keyasint,omitempty"`
	Pages uint64 `cbor:"6,keyasint,omitempty"`
}

// Cut limits replay: stripes of epochs below Before are part of the log only up to Seq.
type Cut struct {
	Before layout.Epoch `cbor:"1,keyasint"`
	Seq    layout.Seq   `cbor:"2,keyasint,omitempty"`
}

// Loss records that an operator abandoned stripes that a recovery could not decide.
type Loss struct {
	Epoch  layout.Epoch `cbor:"1,keyasint"`           // the epoch of the recovery
	Cut    layout.Seq   `cbor:"2,keyasint,omitempty"` // where the log ended
	After  layout.Seq   `cbor:"3,keyasint,omitempty"` // the operator accepted loss after this seq
	By     string       `cbor:"4,keyasint,omitempty"` // the owner of the session
	AtUnix uint64       `cbor:"5,keyasint,omitempty"` // for display only
}

// Volume is a volume's record.
type Volume struct {
	ID        layout.VolumeID `cbor:"1,keyasint"`
	Tenant    string          `cbor:"2,keyasint,omitempty"`
	Name      string          `cbor:"3,keyasint,omitempty"`
	SizeBytes uint64          `cbor:"4,keyasint,omitempty"`
	Geometry  layout.Geometry `cbor:"5,keyasint,omitempty"` // requested; segments may be narrower
	Class     layout.Class    `cbor:"6,keyasint,omitempty"`

	Epoch   layout.Epoch     `cbor:"7,keyasint,omitempty"`  // 0 means never written
	Holder  layout.SessionID `cbor:"8,keyasint,omitempty"`  // 0 means no writer
	Closed  bool             `cbor:"9,keyasint,omitempty"`  // all epochs below Epoch are closed; true in a new volume
	LastSeq layout.Seq       `cbor:"10,keyasint,omitempty"` // the highest seq of any data seal, cut or root
	Root    Root             `cbor:"11,keyasint,omitempty"`
	Cuts    []Cut            `cbor:"12,keyasint,omitempty"` // oldest first, at most MaxCuts

	Removed       bool   `cbor:"13,keyasint,omitempty"` // hidden; undelete brings it back
	Purged        bool   `cbor:"14,keyasint,omitempty"` // being deleted permanently
	RemovedAtUnix uint64 `cbor:"15,keyasint,omitempty"`
	Undecided     string `cbor:"16,keyasint,omitempty"` // why recovery is blocked (server, shard, reason), or empty
	Losses        []Loss `cbor:"17,keyasint,omitempty"` // the last MaxLosses accepted losses, oldest first

	Family layout.VolumeID   `cbor:"18,keyasint,omitempty"` // see FamilyID; 0 means ID
	Origin layout.SnapshotID `cbor:"19,keyasint,omitempty"` // the snapshot that it branched from and may refer to, or 0
	// Flat is the first root that does not refer to the origin's data, or 0 if there is none yet.
	Flat layout.RootNumber `cbor:"20,keyasint,omitempty"`
	// Freeing means that a snapshot was deleted, and FreeSegments has yet to check the retired segments above
	// FreeAfter. FreeAgain requests another full pass after the current one.
	Freeing   bool             `cbor:"21,keyasint,omitempty"`
	FreeAgain bool             `cbor:"22,keyasint,omitempty"`
	FreeAfter layout.SegmentID `cbor:"23,keyasint,omitempty"`
	// Flattening means that a user wants the volume to become independent of its origin.
	Flattening bool `cbor:"24,keyasint,omitempty"`
	// BadParity lists the segments in which a deep scrub found wrong parity. Some may have been deleted since.
	BadParity []layout.SegmentID `cbor:"31,keyasint,omitempty" since:"8"`

	Writer Resumable   `cbor:"30,keyasint,omitempty" since:"8"`
	Tier   layout.Tier `cbor:"50,keyasint,omitempty" since:"9"` // where its shards belong

	// Behind means that the origin has a new map, and that the branch or its snapshots may still refer to segments
	// that only the old map used.
	Behind bool `cbor:"51,keyasint,omitempty" since:"10"`
	// KeptUntil is the highest Retired value that a compaction has assigned to a segment that it kept for clones.
	KeptUntil layout.Seq `cbor:"52,keyasint,omitempty" since:"10"`

	LimitBytes int64 `cbor:"53,keyasint,omitempty" since:"10"` // per second, of all clients together; 0 means none
	LimitOps   int64 `cbor:"54,keyasint,omitempty" since:"10"`

	FileSystem FileSystem `cbor:"55,keyasint,omitempty" since:"10"`

	// These are 0 until Geometry is first changed. They are the geometry when the epoch began, and the last segment
	// ID at the latest change.
	LeasedK    uint8            `cbor:"56,keyasint,omitempty" since:"10"`
	LeasedM    uint8            `cbor:"57,keyasint,omitempty" since:"10"`
	ReshapedAt layout.SegmentID `cbor:"58,keyasint,omitempty" since:"10"`

	FormerSegments uint64 `cbor:"-"` // segments that have a former geometry
	FormerBytes    uint64 `cbor:"-"` // bytes in those that are sealed
	NarrowSegments uint64 `cbor:"-"` // data segments with fewer shards than Geometry
	Segments       uint64 `cbor:"-"` // segments that are neither dropped nor deleted
	Unsealed       uint64 `cbor:"-"` // of these, allocated or open
	StoredBytes    uint64 `cbor:"-"` // in sealed segments, parity included
	RetiredBytes   uint64 `cbor:"-"` // of these, in retired segments
	ReservedBytes  uint64 `cbor:"-"` // in unsealed segments
}

// LastCut returns the seq of the newest cut, or 0 if there is none. The log continues at the next seq.
func (v *Volume) LastCut() layout.Seq {
	if len(v.Cuts) == 0 {
		return 0
	}
	return v.Cuts[len(v.Cuts)-1].Seq
}

// SegmentState is a stage of a segment's lifecycle.
type SegmentState uint8

// States of a segment, in order. The numbers are stored, and never change. A segment's record is removed once
// all its shards are confirmed deleted.
const (
	Allocated SegmentState = 0 // placed; its shards are being created; no writer knows it
	Open      SegmentState = 1 // takes appends
	Sealed    SegmentState = 2 // immutable; its seal fixes the list of stripes
	Finalized SegmentState = 3 // its shards have been checked against the seal
	Dropped   SegmentState = 4 // its contents are discarded; its shards may be deleted
)

// String returns the state's name.
func (s SegmentState) String() string {
	names := [...]string{"allocated", "open", "sealed", "finalized", "dropped"}
	if int(s) < len(names) {
		return names[s]
	}
	return "unknown"
}

// Placement says where one shard lives. The server is the device's.
type Placement struct {
	Device     layout.DeviceID   `cbor:"1,keyasint,omitempty" since:"7"`
	Generation layout.Generation `cbor:"2,keyasint,omitempty" since:"7"`
}

// Segment is a segment's record, unpacked.
type Segment struct {
	ID          layout.SegmentID
	Volume      layout.VolumeID
	Epoch       layout.Epoch // the epoch that allocated it
	Command     CommandID    // the command that allocated it
	Geometry    layout.Geometry
	ShardLength layout.ShardOffset
	Map         bool // holds pages of the extent map
	State       SegmentState
	Placements  []Placement // k+m, by shard
	// Seal is the seal of a sealed segment. In an unsealed map segment with Listed set, it is the stripe list
	// recorded with the newest root.
	Seal   Seal
	Listed bool
	// Retired is 0 while the head refers to the segment. It is then set from the first root that does not: to
	// that root's Covers for a data segment, and to its Number for a map segment.
	Retired uint64
	// Born is the first root that may refer to a map segment, or 0 if unknown.
	Born layout.RootNumber
	// Lost marks the shards of a sealed segment that must be rebuilt even if their devices are alive. A shard
	// on a dead device is also lost, without being marked here.
	Lost layout.Mask
}

// Unsealed reports whether the segment takes, or may soon take, appends.
func (s *Segment) Unsealed() bool { return s.State == Allocated || s.State == Open }

// ShardSeal is one shard's part of a seal.
type ShardSeal struct {
	Count  uint32             `cbor:"1,keyasint,omitempty"`
	Length layout.ShardOffset `cbor:"2,keyasint,omitempty"`
	Digest stripe.Digest      `cbor:"3,keyasint"`
}

// Seal permanently fixes a segment's list of stripes. It is stripe.Seal in the form that commands carry.
type Seal struct {
	Segment layout.SegmentID `cbor:"1,keyasint"`
	First   layout.Seq       `cbor:"2,keyasint,omitempty"` // 0 when empty
	Last    layout.Seq       `cbor:"3,keyasint,omitempty"`
	Count   uint32           `cbor:"4,keyasint,omitempty"`
	Shards  []ShardSeal      `cbor:"5,keyasint"` // k+m
}

// Stripe converts to the form that the data path uses.
func (s Seal) Stripe() stripe.Seal {
	out := stripe.Seal{Segment: s.Segment, First: s.First, Last: s.Last, Count: s.Count, Shards: make([]stripe.ShardSeal, len(s.Shards))}
	for i, sh := range s.Shards {
		out.Shards[i] = stripe.ShardSeal(sh)
	}
	return out
}

// Reports returns the device's new state when its running server reports one. Wish takes precedence over the
// report. A dead device stays dead, because only a registration can revive it.
func (d *Device) Reports(reported DeviceState) DeviceState {
	if d.State == DeviceDead {
		return DeviceDead
	}
	return Wished(d, reported)
}

// FamilyID identifies the namespace of the volume's snapshots. A rollback creates a new volume record in the
// same family, with the same name and snapshots.
func (v *Volume) FamilyID() layout.VolumeID {
	if v.Family != 0 {
		return v.Family
	}
	return v.ID
}

// FullName returns the volume's name with its tenant, as users write it.
func (v *Volume) FullName() string {
	return layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String()
}

// RemovedKey returns the volume's sort key in RemovedVolumes.
func (v *Volume) RemovedKey() string { return removedKey(v) }

// Garbage estimates the bytes that garbage collection would free, including parity. It compares what the
// volume's unretired segments store with what the newest root's live blocks need in full stripes. It ignores
// snapshots, and overwrites since that root. It returns 0 unless Counted is true.
func (v *Volume) Garbage() uint64 {
	if !v.Counted() {
		return 0
	}
	return v.StoredBytes - min(v.StoredBytes, v.RetiredBytes+v.needs())
}

// Counted reports whether the volume has recorded a root of its own with block counts. Every such root has at
// least one page.
func (v *Volume) Counted() bool { return v.Root.Pages > 0 }

// Resumable records a volume's last writer, so that it can continue after a crash or an
// expired session. Recovery and cleaning by chunk servers do not change the volume's
// content, so they leave the record in place. Any other writer replaces it.
type Resumable struct {
	Token uint64       `cbor:"1,keyasint,omitempty" since:"8"` // chosen by the writer; 0 means that the last writer is not resumable
	Epoch layout.Epoch `cbor:"2,keyasint,omitempty" since:"8"` // the writer's epoch until the epoch is closed, then 0
	Cut   layout.Seq   `cbor:"3,keyasint,omitempty" since:"8"` // where that epoch's log ended, once Epoch is 0
}

// VolumeRef names a volume by id, or by tenant and name when the id is 0. An
// empty tenant is "default".
type VolumeRef struct {
	ID     layout.VolumeID `cbor:"1,keyasint,omitempty"`
	Tenant string          `cbor:"2,keyasint,omitempty"`
	Name   string          `cbor:"3,keyasint,omitempty"`
}

// Wished returns the state that results from applying d.Wish to a reported state.
func Wished(d *Device, reported DeviceState) DeviceState {
	switch {
	case d.Wish == WishRemoved:
		return DeviceDead
	case d.Wish == WishDrained && (reported == DeviceUp || reported == DeviceLimping):
		return DeviceDraining
	}
	return reported
}
