package catalog

import (
	"github.com/tidwall/btree"

	"strake/internal/layout"
	"strake/meta/state/internal/index"
)

// Tables are the whole state. Records behind pointers are never changed once
// they are in a table: a change puts a new record. So copying the trees, which
// is O(1), copies the state.
//
// The fields up to RowsChanged are the replicated state, which a Raft snapshot holds. The rest is derived
// from them by the Put and Drop methods, and is rebuilt by state.Restore. Each index is a set of (owner,
// member) pairs, which its comment describes as "owner: members".
type Tables struct {
	Applied uint64
	Version uint32 // the highest of any applied command, at least FirstCounted; see state.Version
	Cell    Cell
	Last    LastIDs

	Classes      ClassTable
	Reservations ReservationTable
	QoSChanged   uint64 // log index of the last change of a class or reservation

	Servers   *btree.Map[layout.ServerID, *Server]
	Devices   *btree.Map[layout.DeviceID, *Device]
	Sessions  *btree.Map[layout.SessionID, *Session]
	Volumes   *btree.Map[layout.VolumeID, *Volume]
	Snapshots *btree.Map[layout.SnapshotID, *Frozen]
	Segments  *btree.Map[layout.SegmentID, string] // packed
	Recent    *btree.Map[CommandID, *Remembered]

	Rows        *btree.Map[string, string] // the records of package table: encoded values by table and key
	RowsChanged uint64                     // log index of the last change of Rows

	RecentOrder   *btree.Map[uint64, CommandID] // by log index
	ServerByUUID  *btree.Map[string, layout.ServerID]
	DeviceByUUID  *btree.Map[string, layout.DeviceID]
	Names         *btree.Map[string, layout.VolumeID]   // by NameKey; volumes that are not removed
	removedNames  *btree.Map[string, layout.VolumeID]   // by removedKey; removed volumes, until purged
	SnapshotNames *btree.Map[string, layout.SnapshotID] // by SnapshotKey; snapshots that are not removed
	byDigest      *btree.Map[string, layout.SnapshotID] // by digestKey; tags that are not removed
	usage         *btree.Map[string, Usage]             // by tenant
	SnapshotTree  snapshotTree
	dropped       int    // segments in state Dropped
	FleetChanged  uint64 // see View.FleetChanged

	ByVolume    index.Set   // volume: its segments
	byDevice    index.Split // device: segments with a shard there
	Unsealed    index.Set   // volume: its allocated and open segments
	Replayed    index.Set   // volume: its sealed data segments with stripes above the root's covers
	Held        index.Set   // session: volumes whose lease it holds
	allocated   index.Set   // all: segments whose shards are being created
	unfinalized index.Set   // all: sealed segments that are needed and not finalized
	deletable   index.Set   // all: segments that are dropped or no longer needed; incomplete while Freeing
	Retired     index.Set   // volume: its retired segments
	lost        index.Set   // all: finalized segments that are needed and have shards marked lost
	purged      index.Set   // all: volumes being deleted permanently
	orphaned    index.Set   // all: volumes without a holder that have unsealed segments
	freeing     index.Set   // all: volumes that are Freeing
	ofFamily    index.Set   // family: its snapshots that are not removed
	Branches    index.Set   // snapshot: the volumes that have it as their Origin
	Pinned      index.Set   // snapshot: sessions that read it
	undigested  index.Set   // all: tags without a digest
	fileSystems index.Set   // data volumes by index volume, and index volumes under key 0; none that is purged
}

// all is the owner in an index that has only one.
const all = 0

// LastIDs holds the highest IDs issued. IDs are never reused, except for class numbers.
type LastIDs struct {
	Server  layout.ServerID  `cbor:"1,keyasint,omitempty"`
	Device  layout.DeviceID  `cbor:"2,keyasint,omitempty"`
	Session layout.SessionID `cbor:"3,keyasint,omitempty"`
	Volume  layout.VolumeID  `cbor:"4,keyasint,omitempty"`
	Segment layout.SegmentID `cbor:"5,keyasint,omitempty"`

	Snapshot layout.SnapshotID `cbor:"6,keyasint,omitempty"`

	Reservation ReservationID `cbor:"20,keyasint,omitempty"`
	Class       layout.Class  `cbor:"21,keyasint,omitempty" since:"3"` // the last class added; wraps around

	VolumeQoS uint64 `cbor:"22,keyasint,omitempty" since:"10"` // numbers the changes of any volume's class or limit
}

func New() *Tables {
	t := &Tables{
		Version:       FirstCounted,
		Servers:       btree.NewMap[layout.ServerID, *Server](0),
		Devices:       btree.NewMap[layout.DeviceID, *Device](0),
		Sessions:      btree.NewMap[layout.SessionID, *Session](0),
		Volumes:       btree.NewMap[layout.VolumeID, *Volume](0),
		Snapshots:     btree.NewMap[layout.SnapshotID, *Frozen](0),
		Segments:      btree.NewMap[layout.SegmentID, string](0),
		Recent:        btree.NewMap[CommandID, *Remembered](0),
		Rows:          btree.NewMap[string, string](0),
		RecentOrder:   btree.NewMap[uint64, CommandID](0),
		ServerByUUID:  btree.NewMap[string, layout.ServerID](0),
		DeviceByUUID:  btree.NewMap[string, layout.DeviceID](0),
		Names:         btree.NewMap[string, layout.VolumeID](0),
		removedNames:  btree.NewMap[string, layout.VolumeID](0),
		SnapshotNames: btree.NewMap[string, layout.SnapshotID](0),
		byDigest:      btree.NewMap[string, layout.SnapshotID](0),
		usage:         btree.NewMap[string, Usage](0),
		SnapshotTree:  newSnapshotTree(),
		byDevice:      index.NewSplit(),
	}
	for _, x := range t.indexes() {
		*x = index.New()
	}
	return t
}

func (t *Tables) indexes() []*index.Set {
	return []*index.Set{&t.ByVolume, &t.Unsealed, &t.Replayed, &t.Held,
		&t.allocated, &t.unfinalized, &t.deletable, &t.lost, &t.purged, &t.orphaned,
		&t.Retired, &t.freeing, &t.ofFamily, &t.Branches, &t.Pinned, &t.undigested, &t.fileSystems}
}

// Clone returns tables that no longer change with t. O(1).
func (t *Tables) Clone() *Tables {
	c := *t
	c.Servers, c.Devices, c.Sessions = t.Servers.Copy(), t.Devices.Copy(), t.Sessions.Copy()
	c.Volumes, c.Segments = t.Volumes.Copy(), t.Segments.Copy()
	c.Rows, c.usage = t.Rows.Copy(), t.usage.Copy()
	c.Recent, c.RecentOrder = t.Recent.Copy(), t.RecentOrder.Copy()
	c.ServerByUUID, c.DeviceByUUID = t.ServerByUUID.Copy(), t.DeviceByUUID.Copy()
	c.Names, c.removedNames = t.Names.Copy(), t.removedNames.Copy()
	c.Snapshots, c.SnapshotNames, c.byDigest, c.SnapshotTree = t.Snapshots.Copy(), t.SnapshotNames.Copy(), t.byDigest.Copy(), t.SnapshotTree.copy()
	c.byDevice = t.byDevice.Copy()
	for _, x := range c.indexes() {
		*x = x.Copy()
	}
	return &c
}

// Remembered is the result of an applied command, kept to answer retries. Only the newest MaxRecent are kept.
// Refused commands are not remembered, so their retries are evaluated again. Nor are seals, roots, cuts and
// allocations, whose retries are recognized from the records that they created.
type Remembered struct {
	ID      CommandID        `cbor:"1,keyasint"`
	Index   uint64           `cbor:"2,keyasint"`
	Print   uint64           `cbor:"3,keyasint"` // fingerprint of the type and the client's fields
	Session layout.SessionID `cbor:"4,keyasint,omitempty"`
	Volume  layout.VolumeID  `cbor:"5,keyasint,omitempty"`
	Epoch   layout.Epoch     `cbor:"6,keyasint,omitempty"`
}

func (t *Tables) PutRemembered(m *Remembered) {
	t.Recent.Set(m.ID, m)
	t.RecentOrder.Set(m.Index, m.ID)
}

// FirstCounted is the lowest version that a state can have. Versioning began with it.
const FirstCounted = 2
