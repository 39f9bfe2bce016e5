package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// flattenShare sets the gain that an automatic flatten requires. It must free more than it copies, by at least a
// quarter of the copied bytes.
const flattenShare = 4

// flattenInputs holds the inputs of the decision whether to flatten a branch.
type flattenInputs struct {
	origin    layout.SnapshotID
	root      layout.RootNumber
	snapshots int  // in the origin's family; other snapshots may need the same data
	branches  int  // branches that were cloned from the origin
	released  int  // hidden snapshots that would be deleted with the origin, including itself
	neighbors int  // snapshots on the branch of the last of those, which an eviction changes
	lasting   bool // see hasLastingTag
}

// flattens flattens the branches whose origin is a removed snapshot, once the data that only this snapshot holds
// outweighs the copies. That data is what a rollback left behind, and what the branches have overwritten since.
// Nothing else reclaims it.
//
// Until the branches' snapshots are removed, they keep the origin's data in addition to the copies. So
// while a branch has a tag that is not expected to be removed, the copies must be small compared with the
// origin.
func (pl *plan) flattens(page []state.Volume) {
	for i := range page {
		v := &page[i]
		f, ok := pl.view.SnapshotByID(v.Origin)
		if v.Origin == 0 || !ok || !f.Removed || v.Flat != 0 || v.Flattening {
			delete(pl.p.cleaning.flattenChecked, v.ID)
			continue
		}
		branches, read := pl.view.StandOn(f.ID)
		if read || slices.ContainsFunc(branches, pl.inheritsUnknownAmount) {
			continue
		}
		released := pl.releasedWith(f)
		now := flattenInputs{
			origin: v.Origin, root: v.Root.Number, snapshots: pl.view.CountSnapshots(f.Family), branches: len(branches),
			released: len(released), neighbors: pl.snapshotsOn(released[len(released)-1].Volume),
			lasting: slices.ContainsFunc(branches, pl.hasLastingTag),
		}
		if pl.p.cleaning.flattenChecked[v.ID] == now {
			continue
		}
		pl.p.cleaning.flattenChecked[v.ID] = now
		if pl.worthFlattening(branches, released, now.lasting) {
			pl.add(Flatten{Volume: v.ID})
		}
	}
}

func (pl *plan) worthFlattening(branches []state.Volume, released []state.Frozen, lasting bool) bool {
	var copied, held uint64
	for i := range branches {
		copied += copies(&branches[i])
	}
	for i := range released {
		held += pl.view.Holds(&released[i])
	}
	if lasting && copied > held/flattenShare {
		return false
	}
	return held >= copied+max(copied/flattenShare, pl.p.limits.GarbageLeast)
}

// inheritsUnknownAmount reports whether a branch has a snapshot, and no root of its own. The amount of data that it
// inherits is then unknown. It may appear to be zero although the branch inherits all of the origin.
func (pl *plan) inheritsUnknownAmount(v state.Volume) bool {
	return !v.Purged && !v.Counted() && v.Flat == 0 && pl.snapshotsOn(v.ID) > 0
}

// hasLastingTag reports whether a branch has a tag, and its tags are not being rotated.
func (pl *plan) hasLastingTag(v state.Volume) bool {
	if pl.p.cleaning.outlived[v.ID].Tag != 0 && pl.p.Held(pl.view, v.ID).Outlived != 0 {
		return false
	}
	for f := range pl.view.NewestFirst(v.ID) {
		if f.Kind == state.TagSnapshot && (v.Flat == 0 || f.Root.Number < v.Flat) {
			return true
		}
	}
	return false
}

// releasedWith returns a hidden snapshot (one that is removed but still in use), and those of its hidden
// ancestors that would be deleted with it because nothing else depends on them.
func (pl *plan) releasedWith(f state.Frozen) []state.Frozen {
	branch, _ := pl.view.Volume(f.Volume)
	origin, ok := pl.view.SnapshotByID(branch.Origin)
	if !ok || !origin.Removed || !branch.Purged || pl.snapshotsOn(branch.ID) > 1 {
		return []state.Frozen{f}
	}
	if branches, read := pl.view.StandOn(origin.ID); read || len(branches) > 1 {
		return []state.Frozen{f}
	}
	return append([]state.Frozen{f}, pl.releasedWith(origin)...)
}

// snapshotsOn counts a branch's snapshots, including hidden ones.
func (pl *plan) snapshotsOn(branch layout.VolumeID) (n int) {
	for range pl.view.NewestFirst(branch) {
		n++
	}
	return n
}

// copies returns the bytes that flattening a branch would write, summed over all shards.
func copies(v *state.Volume) uint64 {
	if v.Purged || v.Flat != 0 {
		return 0
	}
	inherited := v.Root.Live - min(v.Root.Live, v.Root.Own)
	return inherited * layout.BlockSize / uint64(v.Geometry.K) * uint64(v.Geometry.Shards())
}
