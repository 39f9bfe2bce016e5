package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// maxRewindDepth bounds the chain of origins that a rewound volume depends on, because their blocks are
// kept for as long as the volume depends on them. A rewind is a rollback that discards the volume's
// previous contents; see state.RollbackVolume.
const maxRewindDepth = 16

// Rewindable checks that a volume has had no writer since an epoch, and that a branch of the
// snapshot f would have the volume's settings.
func (t *Tables) Rewindable(op string, v *Volume, epoch layout.Epoch, f *Frozen) error {
	parent := t.Volume(f.Volume)
	switch {
	case v.Epoch != epoch:
		return errs.New(errs.Busy, op, "it has had another writer since epoch %d", epoch)
	case parent.Geometry != v.Geometry || parent.Tier != v.Tier:
		return errs.New(errs.Conflict, op, "the snapshot %s has another geometry or tier", f.Name)
	case t.depth(parent) >= maxRewindDepth:
		return errs.New(errs.TooLarge, op, "the snapshot %s already stands on %d others", f.Name, maxRewindDepth)
	}
	return nil
}

// depth counts the origins below a branch.
func (t *Tables) depth(v *Volume) (n int) {
	for ; v.Origin != 0; n++ {
		v = t.Volume(t.SnapshotOf(v.Origin).Volume)
	}
	return n
}

// HiddenCopy adds a removed snapshot with the content of f. The caller must make it the origin of
// a branch, which then does not keep f from being evicted.
//
// The copy has the highest ID, so it is the last of the snapshots at its seq. They all have the
// same content, and the copy takes the newest of their roots to preserve invariant I12 in doc.go.
func (t *Tables) HiddenCopy(f *Frozen) *Frozen {
	place := f
	for id := range t.SnapshotTree.BySeq.From(f.Volume, uint64(f.Seq)) {
		other := t.SnapshotOf(id)
		if other.Seq != f.Seq {
			break
		}
		if other.Root.Number > place.Root.Number {
			place = other
		}
	}
	t.Last.Snapshot++
	hidden := &Frozen{ID: t.Last.Snapshot, Family: f.Family, Name: f.Name, SizeBytes: f.SizeBytes, AtUnix: f.AtUnix, Removed: true}
	hidden.shareDataOf(place)
	t.PutSnapshot(hidden)
	return hidden
}
