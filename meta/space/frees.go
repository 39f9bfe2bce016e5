package space

import (
	"cmp"
	"slices"
	"sort"

	"strake/internal/layout"
	"strake/meta/state"
)

// Freed is what [Governor.Frees] returns for a snapshot.
type Freed struct{ Now, Later uint64 }

// FreesEach is [Governor.Frees] for every snapshot of a branch, in one pass over its segments.
func (g *Governor) FreesEach(view *state.View, id layout.VolumeID) map[layout.SnapshotID]Freed {
	bySeq, described, stamp := holders(view, id)
	if len(bySeq) == 0 {
		return nil
	}
	alone := heldAlone(view, id, bySeq)
	g.mu.Lock()
	m := g.exclusive[id]
	g.mu.Unlock()
	all := map[layout.SnapshotID]Freed{}
	for i, f := range bySeq {
		var freed Freed
		switch {
		case i == len(bySeq)-1: // only the newest snapshot has an estimate of what is freed later
			freed.Now, freed.Later = view.Frees(f)
		case !described[i].InUse && described[i].Dependents == 0:
			freed.Now = alone[f.ID]
		}
		if bytes, ok := m.bytes[f.ID]; ok && m.stamp == stamp {
			freed.Later = less(bytes, freed.Now)
		}
		all[f.ID] = freed
	}
	return all
}

// heldAlone returns what each snapshot holds in segments that neither the head nor another one
// needs. The snapshots that hold a segment are adjacent in seq order for data, and in root order for map pages.
func heldAlone(view *state.View, id layout.VolumeID, bySeq []*state.Frozen) map[layout.SnapshotID]uint64 {
	byRoot := slices.Clone(bySeq)
	slices.SortStableFunc(byRoot, func(a, b *state.Frozen) int { return cmp.Compare(a.Root.Number, b.Root.Number) })
	v, _ := view.Volume(id)
	alone := map[layout.SnapshotID]uint64{}
	for s := range view.AllOfVolume(id) {
		if !sealed(s) || s.Retired == 0 && !v.Purged {
			continue
		}
		later := bySeq[sort.Search(len(bySeq), func(i int) bool { return bySeq[i].Seq >= s.Seal.First }):]
		if s.Map {
			later = byRoot[sort.Search(len(byRoot), func(i int) bool { return byRoot[i].Root.Number >= s.Born }):]
		}
		if len(later) > 0 && later[0].Needs(s) && (len(later) == 1 || !later[1].Needs(s)) {
			alone[later[0].ID] += s.Seal.StoredBytes()
		}
	}
	return alone
}
