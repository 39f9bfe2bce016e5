package follow

import (
	"fmt"
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
	"strake/internal/layout"
)

// Plan lists the actions that bring a volume or a file system up to date. They run in the order of the fields.
type Plan struct {
	// Drops are evicted tags that the source has on flash again. They hold no data, and are removed so that
	// they can be copied again.
	Drops   []Snapshot
	Renames []Rename
	Copies  []Copy // newest first
	// Misnamed are the versions whose names refer to different data in the replica, because the cell cannot
	// rename snapshots.
	Misnamed []versions.Version
}

// Rename gives a snapshot of the replica another name.
type Rename struct {
	Snapshot uint64
	To       string
}

// Copy is the action of copying one version (a snapshot or a tag of the source) to the replica.
type Copy struct {
	versions.Version
	As string // its name in the replica
	// Optional marks a fallback, which is needed only if all copies before it have failed.
	Optional bool
}

// PlanVolume decides what a replica does about the archives that SourceOf has returned.
func PlanVolume(r Replica, list []versions.Version, canRename bool) (p Plan) {
	copyOf, present, taken := r.identify(list), map[string]bool{}, map[string]bool{}
	var staying []Snapshot
	for _, s := range r.Snapshots {
		v, known := copyOf[s.ID]
		if known && s.Evicted && !s.Held && v.State.IsLive() {
			p.Drops = append(p.Drops, s)
			continue
		}
		staying, present[v.Name], taken[s.Name] = append(staying, s), true, true
	}
	p.Copies = r.missing(list, present)

	// claims maps names to the versions that must have them in the replica. Any other snapshot with such a
	// name is renamed first (F3 in doc.go). Snapshots that are only fallbacks do not claim their names.
	claims := map[string]versions.Version{}
	for _, v := range list {
		if v.Kind == format.KindTag && (v.State != versions.Removed || present[v.Name] || r.Newest.Precedes(v)) {
			claims[v.Name] = v
		}
	}
	if len(p.Copies) > 0 {
		claims[p.Copies[0].Name] = p.Copies[0].Version
	}
	misplaced := slices.DeleteFunc(staying, func(s Snapshot) bool { return copyOf[s.ID].Name == s.Name })
	if canRename {
		p.Renames = planRenames(misplaced, copyOf, claims, taken)
	} else {
		for _, s := range misplaced {
			if v, isClaimed := claims[s.Name]; isClaimed && !v.HasDataOf(copyOf[s.ID].Archive) {
				p.Misnamed = append(p.Misnamed, v)
			}
		}
	}
	for i, c := range p.Copies {
		choices := []string{c.Name, c.Stored, versions.Free(c.Stored, fmt.Sprint(c.Origin.Snapshot), taken)}
		free := slices.IndexFunc(choices, func(name string) bool { return !taken[name] && len(name) <= layout.MaxName })
		p.Copies[i].As, taken[choices[free]] = choices[free], true
	}
	return p
}

// missing returns the tags that the source has on flash and the replica lacks (F2 in doc.go), and the
// latest snapshots that are newer than anything in the replica.
func (r Replica) missing(list []versions.Version, present map[string]bool) (copies []Copy) {
	snapshots := 0
	for _, v := range slices.Backward(list) {
		switch {
		case !v.State.IsLive():
		case v.Kind == format.KindTag && !present[v.Name]:
			copies = append(copies, Copy{Version: v})
		case v.Kind == format.KindSnapshot && r.Newest.Precedes(v) && snapshots < maxFallbacks:
			copies = append(copies, Copy{Version: v, Optional: len(copies) > 0})
			snapshots++
		}
	}
	return copies
}

// planRenames gives snapshots the names of their versions, and moves the others out of the way. It keeps taken up to date.
func planRenames(misplaced []Snapshot, copyOf map[uint64]versions.Version, claims map[string]versions.Version, taken map[string]bool) (list []Rename) {
	canTakeOwnName := func(s Snapshot) bool { return copyOf[s.ID].Name != "" && !taken[copyOf[s.ID].Name] }
	hasClaimedName := func(s Snapshot) bool { return claims[s.Name].Name != "" }
	for {
		var to string
		i := slices.IndexFunc(misplaced, canTakeOwnName)
		if i >= 0 {
			to = copyOf[misplaced[i].ID].Name
		} else {
			i = slices.IndexFunc(misplaced, hasClaimedName)
			if i < 0 {
				return list
			}
			to = versions.Free(misplaced[i].Name, "replaced", taken)
		}
		s := &misplaced[i]
		list = append(list, Rename{s.ID, to})
		taken[s.Name], taken[to], s.Name = false, true, to
		if to == copyOf[s.ID].Name {
			misplaced = slices.Delete(misplaced, i, i+1)
		}
	}
}

// LeftOut returns the newest version if it is ahead of the replica, and is not copied because it is evicted or removed.
func LeftOut(r Replica, list []versions.Version) (versions.Version, bool) {
	if len(list) == 0 {
		return versions.Version{}, false
	}
	newest := list[len(list)-1]
	return newest, !newest.State.IsLive() && r.Newest.Precedes(newest)
}
