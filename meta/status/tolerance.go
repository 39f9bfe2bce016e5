package status

import (
	"fmt"
	"iter"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/space"
	"strake/meta/state"
)

// origins iterates over the snapshots whose data a volume may read, the nearest first, with their branches.
func origins(view *state.View, v *state.Volume) iter.Seq2[*state.Frozen, *state.Volume] {
	return func(yield func(*state.Frozen, *state.Volume) bool) {
		branch, flat := *v, v.Flat != 0
		for !flat {
			f, ok := view.SnapshotByID(branch.Origin)
			if !ok {
				return
			}
			branch, _ = view.Volume(f.Volume)
			if !yield(&f, &branch) {
				return
			}
			flat = branch.Flat != 0 && f.Root.Number >= branch.Flat
		}
	}
}

// weakest returns the geometry of the segment with the fewest parity shards that a volume or its
// snapshots read, or the volume's own if none has fewer. inherited reports that the segment belongs to
// another volume.
func weakest(view *state.View, v *state.Volume) (g layout.Geometry, inherited bool) {
	g = v.Geometry
	// If a branch has no segments of a former geometry, all its segments have the branch's m, so it may
	// need no scan.
	lower := func(branch *state.Volume, reads func(*state.Segment) bool) (lowered bool) {
		for s := range view.AllOfVolume(branch.ID) {
			if branch.FormerSegments == 0 && branch.Geometry.M >= g.M {
				break
			}
			if s.Geometry.M < g.M && reads(s) {
				g, lowered = s.Geometry, true
			}
		}
		return lowered
	}
	for _, part := range space.Parts(view, v) {
		lower(part, view.Needed)
	}
	for f, branch := range origins(view, v) {
		if lower(branch, f.Needs) {
			inherited = branch.FamilyID() != v.FamilyID()
		}
	}
	return g, inherited
}

// tolerance says how many servers the volume may lose.
func (e *explanation) tolerance() {
	g, inherited := weakest(e.view, e.v)
	servers := layout.CountText(int(g.M), "server", "servers")
	switch {
	case g.M == e.v.Geometry.M:
		e.addHealthy("with all its shards, each segment that it reads tolerates the loss of %s", servers)
	case inherited:
		e.addWarning("copy that data in its own geometry: strake volume flatten "+e.name,
			"it survives the loss of %s, not %d: data that it shares with its origin is %v", servers, e.v.Geometry.M, g)
	default:
		e.addWarning("", "it survives the loss of %s, not %d, until its %v data is rewritten", servers, e.v.Geometry.M, g)
	}
}

// GeometryWarnings lists what a change of geometry means for a volume. was is the
// volume before the change.
func (rp *Reporter) GeometryWarnings(was *state.Volume, to layout.Geometry) []string {
	view, list := rp.Store.View(), rp.Warnings(was.ID)
	survives := layout.CountText(int(to.M), "server", "servers")
	if to.M < was.Geometry.M {
		list = append(list, fmt.Sprintf("it now survives the loss of %s, not %d", survives, was.Geometry.M))
	}
	for _, branch := range origins(view, was) {
		if branch.FamilyID() != was.FamilyID() { // after a rollback the origin is a former branch, which is rewritten too
			return append(list, "what it shares with its origin keeps the origin's geometry; to copy that: strake volume flatten "+was.FullName())
		}
	}
	return list
}

// CheckClonesKeepParity refuses a new geometry for a volume if that lowers the parity of data that its clones read.
func CheckClonesKeepParity(view *state.View, v *state.Volume, to layout.Geometry) error {
	clones, removed := weakened(view, v, to)
	if len(clones)+len(removed) == 0 {
		return nil
	}
	hint := "to give a removed clone a copy in its own geometry, undelete and flatten it"
	if len(clones) > 0 {
		hint = "first give each clone a copy in its own geometry: strake volume flatten " + clones[0]
	}
	return errs.New(errs.Conflict, "", "the data that it shares with %s would be rewritten too, and then survive the loss of only %s",
		listed("clone", slices.Concat(clones, removed)), layout.CountText(int(to.M), "server", "servers")).WithHint("%s\nor add --yes", hint)
}

// weakened names the volumes that read data of v, and have more parity shards than a new geometry of v.
// removed are those that can still be undeleted. The data of another tenant's clone is never rewritten.
func weakened(view *state.View, v *state.Volume, to layout.Geometry) (clones, removed []string) {
	if to.M >= v.Geometry.M {
		return nil, nil
	}
	for _, id := range view.VolumeIDs() {
		clone, _ := view.Volume(id)
		other := !clone.Purged && clone.FamilyID() != v.FamilyID() && clone.Tenant == v.Tenant
		switch {
		case !other || clone.Geometry.M <= to.M || !descends(view, &clone, v):
		case clone.Removed:
			removed = append(removed, clone.FullName()+" (removed)")
		default:
			clones = append(clones, clone.FullName())
		}
	}
	return clones, removed
}

// descends reports whether a clone may read data of a volume.
func descends(view *state.View, clone, from *state.Volume) bool {
	for _, branch := range origins(view, clone) {
		if branch.FamilyID() == from.FamilyID() {
			return true
		}
	}
	return false
}
