package oracle

import (
	"cmp"
	"maps"
	"slices"
	"time"

	linear "strake/e2e/history"
	"strake/e2e/sim/des"
	"strake/internal/layout"
	"strake/meta/state"
)

// Oracle knows what every volume and snapshot must hold, and checks the events that it observes.
type Oracle struct {
	*des.Loop
	Blocks    int // the size of each volume
	Volumes   []*History
	Snapshots map[layout.SnapshotID]*Snapshot
	Linear    *linear.Log // nil unless the clients take turns on single blocks
	Rolling   bool        // the oldest snapshot of each volume is kept, and the others are removed in turn
	Requested int         // snapshots that clients have requested
	Opaque    bool        // the volumes are those of a file system, and have no History
	Ops       int         // operations that clients have begun

	// These fields determine which errors are expected under the injected faults.
	SelfSummed bool                     // blocks end in their own CRC
	Corrupted  map[layout.DeviceID]bool // devices whose stored bytes were corrupted
	Healed     bool                     // the faults have ended

	Newest   *state.View // after the last committed command
	versions uint64      // block versions that were handed out
	sealed   map[layout.SegmentID]*sealing
	fences   map[layout.ShardKey]layout.Epoch // the highest fence epoch that each shard has acknowledged
	flushed  FlushedSeqs
	buffers  [][]byte // the buffers of finished reads, for reuse
}

// New returns an Oracle that reports violations to l.
func New(l *des.Loop) *Oracle {
	return &Oracle{Loop: l, Snapshots: map[layout.SnapshotID]*Snapshot{}, Corrupted: map[layout.DeviceID]bool{},
		sealed: map[layout.SegmentID]*sealing{}, fences: map[layout.ShardKey]layout.Epoch{}, flushed: FlushedSeqs{}}
}

// AddVolume starts the history of a new volume.
func (o *Oracle) AddVolume(id layout.VolumeID, name string) {
	o.Volumes = append(o.Volumes, newHistory(o, id, name))
}

// Volume finds a volume's history.
func (o *Oracle) Volume(id layout.VolumeID) *History {
	for _, h := range o.Volumes {
		if h.ID == id {
			return h
		}
	}
	return nil
}

// Named returns the newest volume of a name, or nil.
func (o *Oracle) Named(name string) (newest *History) {
	for _, h := range o.Volumes {
		if h.Name == name {
			newest = h
		}
	}
	return newest
}

func sortedIDs[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// BlockName is a block's number in the history.
func BlockName(v layout.VolumeID, b layout.BlockNumber) uint64 { return uint64(v)<<32 | uint64(b) }

// CheckLinear checks that the history of single blocks is linearizable.
func (o *Oracle) CheckLinear() {
	if o.Linear == nil || o.Err != nil {
		return
	}
	if err := o.Linear.Check(linearCheck); err != nil {
		o.Fail("P4: %v", err)
	}
}

const (
	LinearBlocks = 4                // blocks of each volume that clients compete for
	linearCheck  = 20 * time.Second // real time for one check
)
