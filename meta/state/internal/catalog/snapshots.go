package catalog

import (
	"fmt"

	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/state/internal/index"
)

// SnapshotKind says why a snapshot exists. The numbers are stored, and never change.
type SnapshotKind uint8

// Kinds of snapshots.
const (
	PlainSnapshot     SnapshotKind = 0
	TagSnapshot       SnapshotKind = 1 // has a digest, and can be held
	AutomaticSnapshot SnapshotKind = 2 // holds a volume's contents from before a rollback
)

// String returns the kind's name as the command line prints it.
func (k SnapshotKind) String() string {
	names := [...]string{"snapshot", "tag", "automatic"}
	if int(k) < len(names) {
		return names[k]
	}
	return "unknown"
}

// Frozen is the record of a snapshot: a volume's contents at Seq. Within a branch, Seq and Root never
// decrease from one snapshot to the next.
type Frozen struct {
	ID     layout.SnapshotID `cbor:"1,keyasint"`
	Volume layout.VolumeID   `cbor:"2,keyasint"` // the branch that it belongs to
	Family layout.VolumeID   `cbor:"3,keyasint"` // the namespace of Name
	Name   string            `cbor:"4,keyasint"`
	Kind   SnapshotKind      `cbor:"5,keyasint,omitempty"`

	Seq       layout.Seq   `cbor:"6,keyasint,omitempty"` // all stripes up to it are flushed
	Epoch     layout.Epoch `cbor:"7,keyasint,omitempty"` // the volume's epoch when the snapshot was taken
	Root      Root         `cbor:"8,keyasint"`           // the newest with covers <= Seq
	Cuts      []Cut        `cbor:"9,keyasint,omitempty"` // those between Root.Covers and Seq
	SizeBytes uint64       `cbor:"10,keyasint"`
	// The branch's segments with stripes in (Root.Covers, Seq] have IDs in [First, Last].
	First layout.SegmentID `cbor:"11,keyasint,omitempty"`
	Last  layout.SegmentID `cbor:"12,keyasint,omitempty"`

	Removed bool     `cbor:"13,keyasint,omitempty"` // hidden; deleted once no branch or reader depends on it
	Holds   []string `cbor:"14,keyasint,omitempty"` // names of a tag's holds, sorted, at most MaxHolds
	AtUnix  uint64   `cbor:"15,keyasint,omitempty"` // the leader's clock, for display only
	// Digest is a tag's content digest, or nil until it is computed. Blocks counts the nonzero blocks.
	Digest []byte `cbor:"16,keyasint,omitempty"`
	Blocks uint64 `cbor:"17,keyasint,omitempty"`
	// DigestV2 and BlocksV2 are like Digest and Blocks, but are computed from the data instead of its checksums. They
	// are recorded together with Digest or never, so a tag's digest does not change once shown.
	DigestV2 []byte `cbor:"18,keyasint,omitempty" since:"8"`
	BlocksV2 uint64 `cbor:"19,keyasint,omitempty" since:"8"`
	// Evicted says where the data is while it is not on flash. EvictionEpoch rises whenever the
	// cell stops relying on the archives that were made for an eviction.
	Evicted       Eviction `cbor:"30,keyasint,omitempty" since:"9"`
	EvictionEpoch uint64   `cbor:"31,keyasint,omitempty" since:"9"`

	// Compacted is the root page of a map that covers Seq, and that replaces Root and Cuts for
	// readers and clones. Root still says which segments the snapshot holds.
	Compacted []byte `cbor:"32,keyasint,omitempty" since:"10"`
	// LastCopy is the highest ID of a segment that Compacted may refer to.
	LastCopy layout.SegmentID `cbor:"33,keyasint,omitempty" since:"10"`

	// Restored is the version 2 digest of the archive that the snapshot was restored from. The cell did not
	// compute this digest itself.
	Restored []byte `cbor:"34,keyasint,omitempty" since:"11"`
}

// Map returns the root from which a reader loads the snapshot, and the cuts after it.
func (f *Frozen) Map() (Root, []Cut) {
	root := f.Root
	if len(f.Compacted) == 0 {
		return root, f.Cuts
	}
	root.Number, root.Covers, root.Page = max(root.Number, 1), f.Seq, f.Compacted
	return root, nil
}

// InUse reports whether a reader or a branch has a copy of a snapshot's map.
func (t *Tables) InUse(id layout.SnapshotID) bool {
	return t.Branches.Owns(uint64(id)) || t.Pinned.Owns(uint64(id))
}

// maxDependents bounds the dependent maps that must be updated when one snapshot is compacted.
const maxDependents = 256

// Dependents counts the branches that descend from a snapshot, and their snapshots. movable means that the snapshot
// may get a new map. That requires that no reader has the snapshot or a descendant open, and that each branch has
// caught up with its origin and belongs to the same tenant, so that its block tokens cover the copied segments.
func (v *View) Dependents(f *Frozen) (n int, movable bool) {
	var visit func(f *Frozen) bool
	visit = func(f *Frozen) bool {
		for branch := range v.Clones(f.ID) {
			parent, _ := v.t.Volumes.Get(f.Volume)
			n++
			if n > maxDependents || branch.Behind || branch.Tenant != parent.Tenant {
				return false
			}
			for own := range v.NewestFirst(branch.ID) {
				n++
				if n > maxDependents || !visit(own) {
					return false
				}
			}
		}
		return !v.t.Pinned.Owns(uint64(f.ID))
	}
	movable = visit(f)
	return n, movable
}

// hasHead reports whether the head may refer to a segment that is not retired. A purged branch
// has an empty head while it is leased, for which the holder writes map pages.
func (v *Volume) hasHead(s *Segment) bool { return !v.Purged || v.Holder != 0 && s.Epoch == v.Epoch }

// snapshotTree indexes each branch's snapshots in two orders. BySeq finds those that need a data segment, and
// ByRoot those that need a map segment. Within a branch, the root does not decrease in the order of BySeq.
type snapshotTree struct {
	BySeq, ByRoot index.Order
}

func newSnapshotTree() snapshotTree { return snapshotTree{index.NewOrder(), index.NewOrder()} }

func (x snapshotTree) copy() snapshotTree { return snapshotTree{x.BySeq.Copy(), x.ByRoot.Copy()} }

func (x snapshotTree) put(s *Frozen) {
	x.BySeq.Add(s.Volume, uint64(s.Seq), s.ID)
	x.ByRoot.Add(s.Volume, uint64(s.Root.Number), s.ID)
}

func (x snapshotTree) drop(s *Frozen) {
	x.BySeq.Remove(s.Volume, uint64(s.Seq), s.ID)
	x.ByRoot.Remove(s.Volume, uint64(s.Root.Number), s.ID)
}

// Newest returns a branch's newest snapshot, even a hidden one, or nil if it has none.
func (t *Tables) Newest(volume layout.VolumeID) *Frozen { return t.newestExcept(volume, 0) }

func (t *Tables) newestExcept(volume layout.VolumeID, except layout.SnapshotID) (newest *Frozen) {
	for id := range t.SnapshotTree.BySeq.Backward(volume) {
		if id != except {
			newest, _ = t.Snapshots.Get(id)
			break
		}
	}
	return newest
}

// Needed reports whether the head (see hasHead) or a snapshot of the segment's branch refers to it.
//
// A snapshot needs a data segment that begins at or before its seq, and that was not yet retired at its root.
// Only the first snapshot at or after the segment's first seq must be checked, because it has the oldest
// root. A snapshot needs a map segment if its root number is in [Born, Retired).
//
// A retired segment never becomes needed again, because a new snapshot's root is at least as new as the root
// that retired it. Compaction can set a higher Retired; dropKept in package state handles that case.
func (t *Tables) Needed(s *Segment, v *Volume) bool {
	switch {
	case s.State == Dropped:
		return false
	case s.Retired == 0 && v.hasHead(s):
		return true
	}
	return t.neededBy(s) != nil
}

// neededBy returns a snapshot that needs the segment, or nil if none does.
func (t *Tables) neededBy(s *Segment) *Frozen { return t.neededByOther(s, 0) }

func (t *Tables) neededByOther(s *Segment, except layout.SnapshotID) *Frozen {
	if s.Map {
		f, _ := t.Snapshots.Get(t.SnapshotTree.ByRoot.First(s.Volume, uint64(s.Born), except))
		if f != nil && (s.Retired == 0 || uint64(f.Root.Number) < s.Retired) {
			return f
		}
		return nil
	}
	first := s.Seal.First
	if plantedbug.Is(plantedbug.FreedWhileReachable) {
		first = s.Seal.Last
	}
	f, _ := t.Snapshots.Get(t.SnapshotTree.BySeq.First(s.Volume, uint64(first), except))
	if f != nil && (s.Retired == 0 || uint64(f.Root.Covers) < s.Retired) {
		return f
	}
	return nil
}

// PutSnapshot stores and indexes a copy of f.
func (t *Tables) PutSnapshot(f *Frozen) {
	c := *f
	if old, ok := t.Snapshots.Get(f.ID); ok {
		t.UnfileSnapshot(old)
	}
	t.Snapshots.Set(f.ID, &c)
	t.SnapshotTree.put(&c)
	if c.Removed {
		return
	}
	t.SnapshotNames.Set(SnapshotKey(c.Family, c.Name), c.ID)
	t.ofFamily.Add(uint64(c.Family), uint64(c.ID))
	if c.Kind == TagSnapshot && c.Digest == nil {
		t.undigested.Add(all, uint64(c.ID))
	}
	if c.Digest != nil {
		t.byDigest.Set(digestKey(c.Digest, c.ID), c.ID)
	}
	if c.DigestV2 != nil {
		t.byDigest.Set(digestKey(c.DigestV2, c.ID), c.ID)
	}
}

func (t *Tables) UnfileSnapshot(f *Frozen) {
	t.SnapshotTree.drop(f)
	if f.Removed {
		return
	}
	t.SnapshotNames.Delete(SnapshotKey(f.Family, f.Name))
	t.ofFamily.Remove(uint64(f.Family), uint64(f.ID))
	t.undigested.Remove(all, uint64(f.ID))
	if f.Digest != nil {
		t.byDigest.Delete(digestKey(f.Digest, f.ID))
	}
	if f.DigestV2 != nil {
		t.byDigest.Delete(digestKey(f.DigestV2, f.ID))
	}
}

// SnapshotOf returns a copy of a snapshot's record, nil when there is none.
func (t *Tables) SnapshotOf(id layout.SnapshotID) *Frozen {
	f, ok := t.Snapshots.Get(id)
	if !ok {
		return nil
	}
	c := *f
	return &c
}

// SnapshotKey returns a snapshot's key in SnapshotNames.
func SnapshotKey(family layout.VolumeID, name string) string {
	return fmt.Sprintf("%020d/%s", uint64(family), name)
}

// digestKey returns a tag's key in byDigest.
func digestKey(digest []byte, id layout.SnapshotID) string {
	return string(digest) + fmt.Sprintf("%020d", uint64(id))
}

// CountSnapshots counts a family's snapshots that are not removed.
func (t *Tables) CountSnapshots(family layout.VolumeID) int { return t.ofFamily.Count(uint64(family)) }

func (t *Tables) SnapshotsOf(family layout.VolumeID) (ids []layout.SnapshotID) {
	t.ofFamily.Ascend(uint64(family), 0, func(id uint64) bool { ids = append(ids, layout.SnapshotID(id)); return true })
	return ids
}
