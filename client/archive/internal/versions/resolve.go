package versions

import (
	"cmp"
	"fmt"
	"maps"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/internal/layout"
)

// State says what has become of a tag or a checkpoint in its cell. A snapshot counts as live until it loses its name.
type State int

// The states of a version.
const (
	Live State = iota
	Held       // a live checkpoint that no job may prune
	Evicted
	Removed
)

// IsLive reports whether the source cell has the version on flash.
func (s State) IsLive() bool { return s == Live || s == Held }

// Version is an archive with what is known about it now.
type Version struct {
	Archive
	Fate lineage.Fate // what happened to its volume, if the caller knows

	// Resolve sets the fields below, and fills in Source.
	State  State
	Name   string // the name that it gets in a cell
	Listed string // its stored name, unless reading by that name would return different data
	Latest bool   // it is the checkpoint from which the source's jobs resume
	// MayReplace is the name of an earlier tag, if it is unknown whether this tag has taken that name.
	MayReplace string
}

// claim is a version's priority when several versions have had the same name. The highest one gets the name.
type claim int

const (
	claimLost        claim = iota // another version has the name
	claimOtherVolume              // it used to have the name, in another volume
	claimFormer
	claimSameData // it has the data of the tag that has the name
	claimCurrent
	claimNewer // it is newer than the catalog
)

// ResolveDirectory is Resolve for the archives of one directory. Archives of snapshots keep their stored
// names, because only a schedule gives two snapshots the same name.
func ResolveDirectory(list []Version, c Catalog) {
	for i, v := range list {
		if v.Kind == format.KindSnapshot {
			list[i].Source = v.Stored
		}
	}
	Resolve(list, c)
}

// Resolve sets the states and names of the versions of one volume's name. A renamed volume may have two archives of a version.
func Resolve(list []Version, c Catalog) {
	r := resolver{catalog: c, tags: map[ID]Tag{}, inUse: map[string]bool{}, taken: map[string]bool{}, holders: map[string]*Version{}}
	for _, t := range c.Volume.Tags {
		r.tags[ID{c.Cell, t.ID}], r.inUse[t.Name] = t, true
		if t.Archive != (ID{}) {
			r.tags[t.Archive] = t
		}
	}
	setbacks := map[ID]uint64{}
	for _, v := range list {
		r.taken[v.Stored] = true
		setbacks[v.ID()] = max(setbacks[v.ID()], v.Setback)
	}
	var ofVolume, ofRun []*Version
	for i, v := range list {
		list[i] = Version{Archive: v.Archive, Fate: v.Fate, Name: v.Stored, Listed: v.Stored}
		list[i].Setback = setbacks[v.ID()]
		if v.Kind == format.KindCheckpoint {
			ofRun = append(ofRun, &list[i])
		} else {
			ofVolume = append(ofVolume, &list[i])
		}
	}
	resolveRun(ofRun, c)
	for _, v := range ofVolume {
		r.identify(v)
		r.compete(v)
	}
	r.name(ofVolume)
}

type resolver struct {
	catalog Catalog
	tags    map[ID]Tag          // the catalog's tags, keyed by the versions that have their data
	inUse   map[string]bool     // the names of those tags
	taken   map[string]bool     // names that cannot be given to a version that has lost its own
	holders map[string]*Version // by name
}

// identify sets a version's state, and the name that it has or had in its cell.
func (r *resolver) identify(v *Version) {
	tag, exists := r.tags[v.ID()]
	switch {
	case v.Kind != format.KindTag:
	case tag.Evicted:
		v.State = Evicted
	case !exists && r.catalog.describes(v.Archive) && !r.catalog.predates(v.Archive):
		v.State = Removed
	}
	if v.Source == "" && tag.Name == "" && v.State != Removed && r.taken[v.WithoutID()] {
		v.MayReplace = v.WithoutID()
	}
	v.Source = cmp.Or(tag.Name, v.Source, v.Stored)
}

func (r *resolver) claimOf(v *Version) claim {
	tag, exists := r.tags[v.ID()]
	switch {
	case exists && v.ID() == ID{r.catalog.Cell, tag.ID}:
		return claimCurrent
	case exists:
		return claimSameData
	case r.catalog.predates(v.Archive) && !v.Fate.Superseded:
		return claimNewer
	case r.inUse[v.Source]:
		return claimLost
	case r.catalog.describes(v.Archive):
		return claimFormer
	}
	return claimOtherVolume
}

// compete makes a version the holder of its name, unless another has a better claim (V1 in doc.go).
func (r *resolver) compete(v *Version) {
	incumbent, strength := r.holders[v.Source], r.claimOf(v)
	if strength == claimLost {
		return
	}
	if incumbent == nil || cmp.Or(cmp.Compare(strength, r.claimOf(incumbent)), compareCreation(v, incumbent)) > 0 {
		r.holders[v.Source] = v
	}
}

func compareCreation(a, b *Version) int {
	if a.Origin.Cell == b.Origin.Cell {
		return cmp.Compare(a.Origin.Snapshot, b.Origin.Snapshot)
	}
	return a.TakenAt.Compare(b.TakenAt)
}

// name gives each holder its name, and every other version a unique name of its own (V2 in doc.go).
func (r *resolver) name(list []*Version) {
	maps.Copy(r.taken, r.inUse)
	for name := range r.holders {
		r.taken[name] = true
	}
	given := map[ID]string{}
	for _, v := range list {
		holder := r.holders[v.Stored]
		isUnclaimed := holder == nil && !r.inUse[v.Stored] && len(v.Stored) <= layout.MaxName
		own := v.Stored
		if !isUnclaimed && (holder == nil || holder.ID() != v.ID()) {
			own = cmp.Or(given[v.ID()], Free(v.Stored, fmt.Sprint(v.Origin.Snapshot), r.taken))
			given[v.ID()], r.taken[own] = own, true
		}
		if holder == nil || !holder.HasDataOf(v.Archive) {
			v.Listed = own
		}
		if winner := r.holders[v.Source]; winner != nil && winner.ID() == v.ID() {
			v.Name = v.Source
		} else {
			v.Name, v.State = own, Removed
		}
	}
}

// Doubt returns the warning for a version that may have replaced another, or "".
func (v Version) Doubt() string {
	if v.MayReplace == "" {
		return ""
	}
	return fmt.Sprintf("the tag @%s may have been removed and created again: a release before 0.5.0 has archived @%s, which would then be its new content",
		v.MayReplace, v.Stored)
}
