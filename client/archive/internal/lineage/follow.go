package lineage

import (
	"cmp"
	"slices"
	"time"

	"strake/client/archive/internal/format"
)

// Archive is a complete archive of a snapshot or a tag.
type Archive struct {
	Name               string // the volume's name when it was archived
	Origin             format.Origin
	TakenAt, CreatedAt time.Time
}

// Fate is what has become of an archive's volume.
type Fate struct {
	Name    string // the volume's most recent name
	Removed bool
	// Superseded reports that Name now belongs to another volume with archives, as chosen by holder.
	Superseded bool
}

// volume is what a tenant's archives say about one volume.
type volume struct {
	Fate
	cell      string
	ids       []uint64
	createdAt time.Time // when its last archive was created
	takenAt   time.Time // when its newest snapshot was taken
	listed    bool      // its name is from a List
}

// Follow returns the fate of the volume of each of a tenant's archives. lists is keyed by cell ID.
func Follow(archives []Archive, lists map[string]List) []Fate {
	entries := map[string]map[uint64]Entry{}
	for cell, l := range lists {
		entries[cell] = l.byID()
	}
	of, volumes := group(archives, entries)
	claims := map[string][]*volume{}
	for _, v := range volumes {
		if l, ok := lists[v.cell]; ok && !l.At.Before(v.createdAt) { // a later archive overrides the list
			v.lookUp(entries[v.cell])
		}
		claims[v.Name] = append(claims[v.Name], v)
	}
	fates := make([]Fate, len(archives))
	for i, v := range of {
		fates[i] = v.Fate
		fates[i].Superseded = holder(claims[v.Name]) != v
	}
	return fates
}

func (v *volume) lookUp(entries map[uint64]Entry) {
	v.Removed = true
	for _, id := range v.ids {
		if e, ok := entries[id]; ok {
			v.Name, v.Removed, v.listed = cmp.Or(e.Name, v.Name), false, e.Name != ""
		}
	}
}

// holder decides which of several volumes with the same most recent name owns that name. If several cells
// have used the name, the cell with the newest snapshot wins. Within that cell, the owner is the volume
// that is known to have the name, or else the volume that was archived last.
func holder(claims []*volume) *volume {
	cell := slices.MaxFunc(claims, func(a, b *volume) int { return a.takenAt.Compare(b.takenAt) }).cell
	rank := func(v *volume) int {
		switch {
		case v.cell != cell:
			return 0
		case v.Removed:
			return 1
		case !v.listed:
			return 2
		}
		return 3
	}
	return slices.MaxFunc(claims, func(a, b *volume) int {
		return cmp.Or(rank(a)-rank(b), a.createdAt.Compare(b.createdAt), cmp.Compare(slices.Max(a.ids), slices.Max(b.ids)))
	})
}

// group returns the volume of each archive, and all volumes. A rollback gives a volume another ID, so IDs
// belong to the same volume if a manifest or an entry names them together.
func group(archives []Archive, entries map[string]map[uint64]Entry) (of, all []*volume) {
	type key struct {
		cell, name string // the name stands in for the ID of a manifest without an origin
		id         uint64
	}
	parent := map[key]key{}
	root := func(k key) key {
		for next, ok := parent[k]; ok; next, ok = parent[k] {
			k = next
		}
		return k
	}
	keys := make([]key, len(archives))
	for i, a := range archives {
		o := a.Origin
		keys[i] = key{cell: o.Cell, id: o.Volume}
		if o.Volume == 0 {
			keys[i].name = a.Name
		}
		for _, id := range append([]uint64{o.Oldest, o.Family}, entries[o.Cell][o.Volume].IDs...) {
			if from, to := root(keys[i]), root(key{cell: o.Cell, id: id}); id != 0 && from != to {
				parent[from] = to
			}
		}
	}
	volumes := map[key]*volume{}
	for i, a := range archives {
		v := volumes[root(keys[i])]
		if v == nil {
			v = &volume{cell: a.Origin.Cell}
			volumes[root(keys[i])], all = v, append(all, v)
		}
		v.add(a)
		of = append(of, v)
	}
	return of, all
}

func (v *volume) add(a Archive) {
	for _, id := range []uint64{a.Origin.Volume, a.Origin.Oldest, a.Origin.Family} {
		if !slices.Contains(v.ids, id) {
			v.ids = append(v.ids, id)
		}
	}
	if cmp.Or(a.CreatedAt.Compare(v.createdAt), a.TakenAt.Compare(v.takenAt)) >= 0 {
		v.Name, v.createdAt = a.Name, a.CreatedAt
	}
	if a.TakenAt.After(v.takenAt) {
		v.takenAt = a.TakenAt
	}
}
