package state

import "strake/internal/layout"

// Type numbers a kind of command. Numbers are frozen and only ever appended.
type Type uint8

// Types of commands.
const (
	TypeFormCell         Type = 1
	TypeRegisterServer   Type = 2
	TypeUpdateDevices    Type = 3
	TypeSetServerState   Type = 4
	TypeOpenSession      Type = 5
	TypeCloseSession     Type = 6
	TypeExpireSession    Type = 7
	TypeCreateVolume     Type = 8
	TypeResizeVolume     Type = 9
	TypeRemoveVolume     Type = 10
	TypeUndeleteVolume   Type = 11
	TypePurgeVolume      Type = 12
	TypeAcquireLease     Type = 13
	TypeReleaseLease     Type = 14
	TypeAllocateSegments Type = 15
	TypeOpenSegments     Type = 16
	TypeDropSegments     Type = 17
	TypeSealSegments     Type = 18
	TypeCloseEpoch       Type = 19
	TypeRecordRoot       Type = 20
	TypeMarkFinalized    Type = 21
	TypeReplaceShard     Type = 22
	TypeMarkDeleted      Type = 23
	TypeMarkLost         Type = 24
	TypeMarkSound        Type = 25
	TypeChangeDevices    Type = 26
	TypeRemoveServer     Type = 27
	TypeSetClass         Type = 28
	TypeRemoveClass      Type = 29
	TypeReserve          Type = 30
	TypeRenewReservation Type = 31
	TypeEndReservation   Type = 32
	TypeRestoreCell      Type = 33
	TypeRecordMember     Type = 34
	TypeCreateSnapshots  Type = 35
	TypeRemoveSnapshot   Type = 36
	TypeCloneVolume      Type = 37
	TypeRollbackVolume   Type = 38
	TypePinSnapshot      Type = 39
	TypeUnpinSnapshot    Type = 40
	TypeHoldTag          Type = 41
	TypeMarkTagReady     Type = 42
	TypeFreeSegments     Type = 43
	TypeRebalance        Type = 44
	TypeFlattenVolume    Type = 45
	TypeAdoptShards      Type = 46
	TypeMarkBadParity    Type = 47
	TypeUpdateTables     Type = 48
	TypeEvictTag         Type = 49
	TypeCancelEviction   Type = 50
	TypeAdoptSnapshot    Type = 51
	TypeMoveVolume       Type = 52
	TypeRetireTenant     Type = 53
	TypeCompactSnapshots Type = 54
	TypeSetVolumeQoS     Type = 55
	TypeRaiseFloor       Type = 56
	TypeSetGeometry      Type = 57
	TypeRenameVolume     Type = 58
	TypeRenameSnapshot   Type = 59
)

// Command is one of this package's command structs, passed by value.
type Command interface {
	// Type returns the command's type.
	Type() Type
	// CommandID returns the ID that identifies retries, or 0 if there is none.
	CommandID() CommandID
	// check does the validation that needs no state.
	check() error
	// apply changes the tables, or refuses and changes nothing.
	apply(t *machine, r *Result) error
}

// FormCell is the first command of all: it gives the cell its identity.
type FormCell struct {
	ID          CommandID          `cbor:"1,keyasint,omitempty"`
	Cell        layout.CellID      `cbor:"2,keyasint"`
	ShardLength layout.ShardOffset `cbor:"3,keyasint,omitempty"` // 0 means layout.DefaultShardLength
	// Version is the version that the state starts with. If it is 0, the state starts with the oldest.
	Version uint32 `cbor:"4,keyasint,omitempty" since:"12"`
}

// DeviceReport describes one device of a registering server.
type DeviceReport struct {
	UUID        layout.UUID        `cbor:"1,keyasint"`
	Path        string             `cbor:"2,keyasint,omitempty"`
	Total       uint64             `cbor:"3,keyasint,omitempty"`
	Used        uint64             `cbor:"4,keyasint,omitempty"`
	Reserved    uint64             `cbor:"5,keyasint,omitempty"`
	Incarnation layout.Incarnation `cbor:"6,keyasint"`
	State       DeviceState        `cbor:"7,keyasint,omitempty"`
	Tier        layout.Tier        `cbor:"8,keyasint,omitempty" since:"9"`
}

// RegisterServer is a chunk server's first call after each start. A restarted server has the same UUID and
// higher incarnations, and may have new addresses. Devices that it no longer lists are marked down.
type RegisterServer struct {
	ID             CommandID      `cbor:"1,keyasint,omitempty"`
	Cell           layout.CellID  `cbor:"2,keyasint,omitempty"` // 0 when all devices are new
	UUID           layout.UUID    `cbor:"3,keyasint"`
	DataAddress    string         `cbor:"4,keyasint,omitempty"`
	ControlAddress string         `cbor:"5,keyasint,omitempty"`
	Domain         string         `cbor:"6,keyasint,omitempty"`
	Version        string         `cbor:"7,keyasint,omitempty"`
	Devices        []DeviceReport `cbor:"8,keyasint,omitempty"`
	// Moves lets the server take devices from other servers that are up. The leader sets it after finding that
	// they no longer serve those devices.
	Moves bool `cbor:"9,keyasint,omitempty" since:"8"`
}

// DeviceUpdate is one device's approximate usage and its state.
type DeviceUpdate struct {
	Device   layout.DeviceID `cbor:"1,keyasint"`
	Total    uint64          `cbor:"2,keyasint,omitempty"`
	Used     uint64          `cbor:"3,keyasint,omitempty"`
	Reserved uint64          `cbor:"4,keyasint,omitempty"`
	State    DeviceState     `cbor:"5,keyasint,omitempty"`
}

// UpdateDevices records significant changes in the usage or state of devices.
type UpdateDevices struct {
	ID      CommandID      `cbor:"1,keyasint,omitempty"`
	Devices []DeviceUpdate `cbor:"2,keyasint"`
}

// SetServerState marks a server up or down.
type SetServerState struct {
	ID     CommandID       `cbor:"1,keyasint,omitempty"`
	Server layout.ServerID `cbor:"2,keyasint"`
	Up     bool            `cbor:"3,keyasint,omitempty"`
	// Registered is the Server.Registered that the sender observed. The command is refused if the server has
	// registered again since. 0 skips the check.
	Registered uint64 `cbor:"4,keyasint,omitempty"`
}

// OpenSession opens a client session.
type OpenSession struct {
	ID    CommandID `cbor:"1,keyasint"`
	Owner string    `cbor:"2,keyasint,omitempty"`
	// Janitor marks a maintenance session, which recovers or cleans volumes for the leader. An ordinary
	// session can take its leases without Force.
	Janitor bool `cbor:"3,keyasint,omitempty"`
	// Tenant is the tenant that the client is confined to, if any.
	Tenant string `cbor:"4,keyasint,omitempty" since:"9"`
	// ReadOnly is set for a client with read-only access, which may use only read-only sessions.
	ReadOnly bool `cbor:"5,keyasint,omitempty" since:"10"`
}

// CloseSession ends a session at the client's request. Its leases end as in ExpireSession.
type CloseSession struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty"`
	Session layout.SessionID `cbor:"2,keyasint"`
}

// ExpireSession ends a session that has timed out. Its volumes lose their holder and keep their epoch.
type ExpireSession struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty"`
	Session layout.SessionID `cbor:"2,keyasint"`
}

// CreateVolume creates a volume. A zero geometry selects the widest of 4+2, 2+2, 2+1 and 1+1 that fits the
// volume's tier.
type CreateVolume struct {
	ID        CommandID       `cbor:"1,keyasint"`
	Tenant    string          `cbor:"2,keyasint,omitempty"`
	Name      string          `cbor:"3,keyasint"`
	SizeBytes uint64          `cbor:"4,keyasint"`
	Geometry  layout.Geometry `cbor:"5,keyasint"`
	Class     layout.Class    `cbor:"6,keyasint,omitempty"`
	// Overcommit allows a size beyond the cell's capacity.
	Overcommit bool        `cbor:"7,keyasint,omitempty" since:"8"`
	Tier       layout.Tier `cbor:"20,keyasint,omitempty" since:"9"`
	FileSystem FileSystem  `cbor:"21,keyasint,omitempty" since:"10"`
}

// ResizeVolume changes a volume's size. Growing needs no lease. Shrinking requires Shrink and the lease. The
// holder must first discard the data beyond the new size, or it would reappear when the volume grows.
type ResizeVolume struct {
	ID        CommandID        `cbor:"1,keyasint"`
	Volume    VolumeRef        `cbor:"2,keyasint"`
	SizeBytes uint64           `cbor:"3,keyasint"`
	Shrink    bool             `cbor:"4,keyasint,omitempty"`
	Session   layout.SessionID `cbor:"5,keyasint,omitempty"`
	Epoch     layout.Epoch     `cbor:"6,keyasint,omitempty"`
	// Overcommit allows a size beyond the cell's capacity.
	Overcommit bool `cbor:"7,keyasint,omitempty" since:"8"`
}

// RemoveVolume hides a volume until UndeleteVolume or PurgeVolume; with Now it
// is purged at once.
type RemoveVolume struct {
	ID     CommandID `cbor:"1,keyasint"`
	Volume VolumeRef `cbor:"2,keyasint"`
	Now    bool      `cbor:"3,keyasint,omitempty"`
	AtUnix uint64    `cbor:"4,keyasint,omitempty"` // the leader's clock, for display only
}

// UndeleteVolume brings a removed volume back.
type UndeleteVolume struct {
	ID     CommandID `cbor:"1,keyasint"`
	Volume VolumeRef `cbor:"2,keyasint"`
}

// PurgeVolume permanently deletes a removed volume. Its segments become deletable unless clones need them.
type PurgeVolume struct {
	ID     CommandID       `cbor:"1,keyasint,omitempty"`
	Volume layout.VolumeID `cbor:"2,keyasint"`
}

// AcquireLease makes the session the volume's writer under the next epoch.
type AcquireLease struct {
	ID      CommandID        `cbor:"1,keyasint"`
	Session layout.SessionID `cbor:"2,keyasint"`
	Volume  VolumeRef        `cbor:"3,keyasint"`
	Force   bool             `cbor:"4,keyasint,omitempty"` // take over from a live session

	// Token makes the writer resumable. With Resume, the lease is granted only to the
	// volume's last writer, and only if its log has not been cut below ResumeSeq.
	Token     uint64     `cbor:"5,keyasint,omitempty" since:"8"`
	Resume    bool       `cbor:"6,keyasint,omitempty" since:"8"`
	ResumeSeq layout.Seq `cbor:"7,keyasint,omitempty" since:"8"`

	// Hidden leases a purged branch, such as one that a rollback leaves behind, to compact its snapshots. The holder
	// finds an empty head, and cannot write data to it.
	Hidden bool `cbor:"8,keyasint,omitempty" since:"10"`
	// Files is set by the nodes and the name server of a file system, which are the only writers of its data volumes.
	Files bool `cbor:"9,keyasint,omitempty" since:"10"`
}

// ReleaseLease ends an epoch cleanly. The writer guarantees that all stripes up to LastSeq are in sealed
// segments, and that it never appended to the unsealed data segments, which are dropped. With Abandon, only
// the holder is cleared, as when its session ends. The next AcquireLease determines what needs recovery.
type ReleaseLease struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty"`
	Session layout.SessionID `cbor:"2,keyasint"`
	Volume  layout.VolumeID  `cbor:"3,keyasint"`
	Epoch   layout.Epoch     `cbor:"4,keyasint"`
	LastSeq layout.Seq       `cbor:"5,keyasint,omitempty"`
	Abandon bool             `cbor:"6,keyasint,omitempty"`
}

// PlacedSegment is the leader's choice for one segment.
type PlacedSegment struct {
	Geometry    layout.Geometry    `cbor:"1,keyasint"`
	ShardLength layout.ShardOffset `cbor:"2,keyasint"`
	Devices     []layout.DeviceID  `cbor:"3,keyasint"` // k+m, by shard
}

// AllocateSegments records segments that the leader placed. Only the client's fields identify a retry. A
// retry returns the original segments, even if the leader chose other placements for it.
type AllocateSegments struct {
	ID          CommandID          `cbor:"1,keyasint"`
	Session     layout.SessionID   `cbor:"2,keyasint"`
	Volume      layout.VolumeID    `cbor:"3,keyasint"`
	Epoch       layout.Epoch       `cbor:"4,keyasint"`
	Map         bool               `cbor:"5,keyasint,omitempty"`
	Count       uint32             `cbor:"6,keyasint"`           // requested; Placed may have fewer
	ShardLength layout.ShardOffset `cbor:"7,keyasint,omitempty"` // requested; 0 lets the leader choose
	Placed      []PlacedSegment    `cbor:"8,keyasint,omitempty"` // set by the leader
}

// OpenSegments records that all shards of the segments were created.
type OpenSegments struct {
	ID       CommandID          `cbor:"1,keyasint,omitempty"`
	Segments []layout.SegmentID `cbor:"2,keyasint"`
}

// DropSegments drops allocated segments whose shards could not be created.
type DropSegments struct {
	ID       CommandID          `cbor:"1,keyasint,omitempty"`
	Segments []layout.SegmentID `cbor:"2,keyasint"`
}

// SealSegments atomically seals segments of the current epoch.
type SealSegments struct {
	ID     CommandID       `cbor:"1,keyasint,omitempty"`
	Volume layout.VolumeID `cbor:"2,keyasint"`
	Epoch  layout.Epoch    `cbor:"3,keyasint"`
	Seals  []Seal          `cbor:"4,keyasint"`
}

// CloseEpoch commits a recovery in one entry: the cut, and a seal for each segment that lower epochs left
// unsealed. The first commit wins. With Undecided set, it only records why recovery is blocked.
type CloseEpoch struct {
	ID        CommandID       `cbor:"1,keyasint,omitempty"`
	Volume    layout.VolumeID `cbor:"2,keyasint"`
	Epoch     layout.Epoch    `cbor:"3,keyasint"`
	Cut       layout.Seq      `cbor:"4,keyasint,omitempty"`
	Seals     []Seal          `cbor:"5,keyasint,omitempty"`
	Undecided string          `cbor:"6,keyasint,omitempty"`
	// AcceptLoss means that an operator agreed to lose the undecided stripes, so that the log can end at Cut.
	// Cut must be at least AcceptAfter. The loss is recorded in Volume.Losses.
	AcceptLoss  bool       `cbor:"7,keyasint,omitempty"`
	AcceptAfter layout.Seq `cbor:"8,keyasint,omitempty"`
	AtUnix      uint64     `cbor:"9,keyasint,omitempty"` // the leader's clock, for display only
	// From is the address of the client that accepted the loss, as observed by the leader.
	From string `cbor:"10,keyasint,omitempty" since:"5"`
}

// RecordRoot records a map checkpoint.
type RecordRoot struct {
	ID         CommandID          `cbor:"1,keyasint,omitempty"`
	Volume     layout.VolumeID    `cbor:"2,keyasint"`
	Epoch      layout.Epoch       `cbor:"3,keyasint"`
	Root       Root               `cbor:"4,keyasint"`
	MapLists   []Seal             `cbor:"5,keyasint,omitempty"` // what each unsealed map segment holds up to this root
	Retired    []layout.SegmentID `cbor:"6,keyasint,omitempty"` // data segments that this root no longer refers to
	RetiredMap []layout.SegmentID `cbor:"7,keyasint,omitempty"`
	Flat       bool               `cbor:"8,keyasint,omitempty"` // the root no longer refers to the branch's origin
}

// MarkFinalized records that all reachable shards of the segments have received their seal.
type MarkFinalized struct {
	ID       CommandID          `cbor:"1,keyasint,omitempty"`
	Segments []layout.SegmentID `cbor:"2,keyasint"`
}

// ReplaceShard moves one shard of a finalized segment, by compare-and-swap on its placement. The new
// generation is Generation+1.
type ReplaceShard struct {
	ID         CommandID         `cbor:"1,keyasint,omitempty"`
	Segment    layout.SegmentID  `cbor:"2,keyasint"`
	Shard      layout.ShardIndex `cbor:"3,keyasint,omitempty"`
	Generation layout.Generation `cbor:"4,keyasint"` // the expected current generation
	Device     layout.DeviceID   `cbor:"5,keyasint"` // the new device
	// Incomplete means that the new shard lacks blocks that could not be decoded, and is marked lost.
	Incomplete bool `cbor:"6,keyasint,omitempty" since:"8"`
}

// MarkDeleted removes the records of segments whose shards have all been deleted.
type MarkDeleted struct {
	ID       CommandID          `cbor:"1,keyasint,omitempty"`
	Segments []layout.SegmentID `cbor:"2,keyasint"`
}

// ShardAt identifies a shard at the generation that the sender observed.
type ShardAt struct {
	Segment    layout.SegmentID  `cbor:"1,keyasint"`
	Shard      layout.ShardIndex `cbor:"2,keyasint,omitempty"`
	Generation layout.Generation `cbor:"3,keyasint"`
}

// MarkLost marks shards of sealed segments for rebuild although their devices are alive, because they are
// incomplete, corrupt or missing. It ignores shards that have since moved, and deleted segments.
type MarkLost struct {
	ID     CommandID `cbor:"1,keyasint,omitempty"`
	Shards []ShardAt `cbor:"2,keyasint"`
}

// MarkSound undoes MarkLost for shards that were repaired in place.
type MarkSound struct {
	ID     CommandID `cbor:"1,keyasint,omitempty"`
	Shards []ShardAt `cbor:"2,keyasint"`
}

// DeviceChange selects what ChangeDevices does. The numbers are stored, and never change.
type DeviceChange uint8

// Changes of devices.
const (
	DrainDevice   DeviceChange = 1 // move its shards away; it takes no new ones
	UndrainDevice DeviceChange = 2 // undo DrainDevice
	RemoveDevice  DeviceChange = 3 // it will never come back; its shards are lost
	GiveUpDevice  DeviceChange = 4 // it was down too long; its shards are lost unless it comes back
)

// ChangeDevices atomically applies one change to several devices.
type ChangeDevices struct {
	ID      CommandID         `cbor:"1,keyasint,omitempty"`
	Devices []layout.DeviceID `cbor:"2,keyasint"`
	Change  DeviceChange      `cbor:"3,keyasint"`
	// Registered applies to GiveUpDevice. It is the Server.Registered that the sender observed. The command is
	// refused if the server has registered again since.
	Registered uint64 `cbor:"4,keyasint,omitempty"`
}

// RemoveServer deletes the records of a server and its devices. It must be down and hold no shards.
type RemoveServer struct {
	ID     CommandID       `cbor:"1,keyasint,omitempty"`
	Server layout.ServerID `cbor:"2,keyasint"`
}

// RestoreCell is applied to a state that was loaded from a backup. The history after the backup is unknown,
// so it skips every ID and epoch that may have been issued in that time.
type RestoreCell struct {
	ID CommandID `cbor:"1,keyasint,omitempty"`
	// AtUnixMs is the only thing that distinguishes this restore from earlier ones that the backup does not
	// record.
	AtUnixMs uint64 `cbor:"2,keyasint,omitempty" since:"6"`
}

// RecordMember records the ID and incarnation (Life) of a running metadata server's data directory. A Life of 0
// removes the record.
type RecordMember struct {
	ID     CommandID `cbor:"1,keyasint,omitempty"`
	Member Member    `cbor:"2,keyasint"`
}

// SnapshotItem is one volume of a CreateSnapshots. Epoch and Seq are the writer's reply to a barrier: every
// stripe up to Seq is flushed. Both are ignored if the volume has no writer.
type SnapshotItem struct {
	Volume VolumeRef    `cbor:"1,keyasint"`
	Name   string       `cbor:"2,keyasint"`
	Epoch  layout.Epoch `cbor:"3,keyasint,omitempty"`
	Seq    layout.Seq   `cbor:"4,keyasint,omitempty"`
}

// CreateSnapshots atomically takes snapshots of one or more volumes.
type CreateSnapshots struct {
	ID     CommandID      `cbor:"1,keyasint"`
	Items  []SnapshotItem `cbor:"2,keyasint"`
	Tag    bool           `cbor:"3,keyasint,omitempty"`
	AtUnix uint64         `cbor:"4,keyasint,omitempty"` // the leader's clock, for display only
}

// RemoveSnapshot removes a snapshot, or a tag without holds. While branches or readers depend on the
// snapshot, it is only hidden.
type RemoveSnapshot struct {
	ID     CommandID `cbor:"1,keyasint"`
	Volume VolumeRef `cbor:"2,keyasint"`
	Name   string    `cbor:"3,keyasint"`
}

// CloneVolume creates a volume from a snapshot.
type CloneVolume struct {
	ID       CommandID `cbor:"1,keyasint"`
	Volume   VolumeRef `cbor:"2,keyasint"`
	Snapshot string    `cbor:"3,keyasint"`
	Tenant   string    `cbor:"4,keyasint,omitempty"`
	Name     string    `cbor:"5,keyasint"`
	// Origin, if set, is the ID that the snapshot must have.
	Origin layout.SnapshotID `cbor:"6,keyasint,omitempty" since:"9"`
}

// RollbackVolume reverts a volume to one of its snapshots. The volume must have no writer.
type RollbackVolume struct {
	ID       CommandID `cbor:"1,keyasint"`
	Volume   VolumeRef `cbor:"2,keyasint"`
	Snapshot string    `cbor:"3,keyasint"`
	AtUnix   uint64    `cbor:"4,keyasint,omitempty"` // the leader's clock, for display only
	// RewindEpoch, if not 0, makes the rollback a rewind, and must be the volume's epoch. A rewind discards the
	// previous contents, does not shrink the volume, and leaves the snapshot free to be evicted.
	RewindEpoch layout.Epoch `cbor:"5,keyasint,omitempty" since:"13"`
}

// PinSnapshot keeps a snapshot readable until UnpinSnapshot or the end of the session. The snapshot is
// identified by volume and name, or by ID.
type PinSnapshot struct {
	ID       CommandID         `cbor:"1,keyasint,omitempty"`
	Session  layout.SessionID  `cbor:"2,keyasint"`
	Volume   VolumeRef         `cbor:"3,keyasint"`
	Name     string            `cbor:"4,keyasint,omitempty"`
	Snapshot layout.SnapshotID `cbor:"5,keyasint,omitempty"`
}

// UnpinSnapshot undoes PinSnapshot.
type UnpinSnapshot struct {
	ID       CommandID         `cbor:"1,keyasint,omitempty"`
	Session  layout.SessionID  `cbor:"2,keyasint"`
	Snapshot layout.SnapshotID `cbor:"3,keyasint"`
}

// HoldTag adds a hold named By, which prevents the tag's removal. With Release it removes that hold.
type HoldTag struct {
	ID      CommandID `cbor:"1,keyasint,omitempty"`
	Volume  VolumeRef `cbor:"2,keyasint"`
	Name    string    `cbor:"3,keyasint"`
	By      string    `cbor:"4,keyasint"`
	Release bool      `cbor:"5,keyasint,omitempty"`
}

// MarkTagReady records a tag's content digest and how many blocks are not zero.
type MarkTagReady struct {
	ID       CommandID         `cbor:"1,keyasint,omitempty"`
	Snapshot layout.SnapshotID `cbor:"2,keyasint"`
	Digest   []byte            `cbor:"3,keyasint"`
	Blocks   uint64            `cbor:"4,keyasint,omitempty"`
	// DigestV2 and BlocksV2 are the results for version 2 of the digest; see Frozen.
	DigestV2 []byte `cbor:"5,keyasint,omitempty" since:"8"`
	BlocksV2 uint64 `cbor:"6,keyasint,omitempty" since:"8"`
}

// FreeSegments checks the next batch of a volume's retired segments after a snapshot was deleted.
type FreeSegments struct {
	ID     CommandID       `cbor:"1,keyasint,omitempty"`
	Volume layout.VolumeID `cbor:"2,keyasint"`
}
