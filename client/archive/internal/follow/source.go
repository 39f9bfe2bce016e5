package follow

import (
	"maps"
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/versions"
)

// Store is what a job has read: the archives under a name, and under the former names of the volume that has it.
type Store struct {
	directories []string
	volumes     map[string][]versions.Version // by their volume's most recent name, oldest first
	// Checkpoints are the checkpoints of the run with that name, oldest first.
	Checkpoints []versions.Version
}

// NewStore arranges the archives of some directories. The first directory is the name that the job follows,
// and catalog belongs to it.
func NewStore(directories []string, archives []versions.Archive, lists map[string]lineage.List, catalog versions.Catalog) Store {
	s := Store{directories: directories, volumes: map[string][]versions.Version{}}
	var ofVolumes []versions.Archive
	var traces []lineage.Archive
	for _, a := range archives {
		if a.Kind != format.KindCheckpoint {
			ofVolumes = append(ofVolumes, a)
			traces = append(traces, lineage.Archive{Name: a.Dir, Origin: a.Origin, TakenAt: a.TakenAt, CreatedAt: a.CreatedAt})
		} else if a.Dir == directories[0] {
			s.Checkpoints = append(s.Checkpoints, versions.Version{Archive: a})
		}
	}
	for i, fate := range lineage.Follow(traces, lists) {
		s.volumes[fate.Name] = append(s.volumes[fate.Name], versions.Version{Archive: ofVolumes[i], Fate: fate})
	}
	for _, list := range [][]versions.Version{s.volumes[directories[0]], s.Checkpoints} {
		versions.Resolve(list, catalog)
		versions.Sort(list, func(v versions.Version) versions.Archive { return v.Archive })
	}
	for name, list := range s.volumes {
		s.volumes[name] = slices.DeleteFunc(list, func(v versions.Version) bool { return v.Fate.Superseded })
	}
	return s
}

// FormerNames returns the earlier names of the volume that the job follows.
func (s Store) FormerNames() []string { return s.directories[1:] }

// Newest returns the newest archive of the volume that now has the given name. That volume must have an
// archive.
func (s Store) Newest(name string) versions.Version {
	list := s.volumes[name]
	return list[len(list)-1]
}

// RenamedTo returns the name that a replica's source has now, or "" if the source still has the replica's name.
func (s Store) RenamedTo(r Replica) string {
	isVacated := len(s.volumes[r.Name]) == 0
	isOfSource := func(v versions.Version) bool {
		isNewest := v.Dir == r.Newest.Dir && v.Stored == r.Newest.Stored && v.TakenAt.Equal(r.Newest.TakenAt)
		return isNewest || isVacated && v.Dir == r.Name
	}
	for _, name := range slices.Sorted(maps.Keys(s.volumes)) {
		if r.Exists && name != r.Name && slices.ContainsFunc(s.volumes[name], isOfSource) {
			return name
		}
	}
	return ""
}

// Source says what has become of the volume or run that a name refers to.
type Source int

// The states of a source.
const (
	Absent Source = iota // it has no archives that matter, and that is expected
	Active
	Dormant // all its versions are evicted or removed
	Removed
	Renamed
	Vanished    // its archives are gone, for no known reason
	OtherCell   // the name now has archives of another cell
	OtherVolume // the name now has archives of another volume
)

// SourceOf returns the state of a replica's source, and one archive of each of its versions (snapshots and
// tags), oldest first. It omits the archives of other cells and volumes that have had the name (F1 in
// doc.go).
func (s Store) SourceOf(r Replica) (Source, []versions.Version) {
	list := s.volumes[r.Name]
	switch {
	case len(list) > 0:
	case s.RenamedTo(r) != "":
		return Renamed, nil
	case r.Exists && !r.Ended:
		return Vanished, nil
	default:
		return Absent, nil
	}
	newest := list[len(list)-1]
	if source := r.Newest.relationTo(newest); source != Active {
		return source, nil
	}
	own := onePerName(slices.DeleteFunc(slices.Clone(list), func(v versions.Version) bool { return r.Newest.relationTo(v) != Active }), r.Name)
	switch {
	case newest.Fate.Removed && !r.Exists:
		return Absent, nil
	case newest.Fate.Removed:
		return Removed, own
	case !slices.ContainsFunc(own, func(v versions.Version) bool { return v.State.IsLive() }):
		return Dormant, own
	}
	return Active, own
}

// relationTo returns Active if an archive has the same source as s, the replica's newest copied archive, or
// if nothing has been copied yet. Otherwise it returns OtherCell or OtherVolume.
func (s Step) relationTo(v versions.Version) Source {
	switch {
	case s.Snapshot == "":
	case v.Origin.Cell != s.Cell:
		return OtherCell
	case v.Kind != format.KindCheckpoint && v.Origin.Family != s.Family && min(v.Origin.Family, s.Family) != 0:
		return OtherVolume
	}
	return Active
}

// onePerName drops duplicates. A renamed volume may have archives of one version under several of its
// names, and the archive in the directory dir is then preferred.
func onePerName(list []versions.Version, dir string) []versions.Version {
	chosen := map[string]string{}
	for _, v := range list {
		if chosen[v.Name] != dir {
			chosen[v.Name] = v.Dir
		}
	}
	return slices.DeleteFunc(list, func(v versions.Version) bool { return chosen[v.Name] != v.Dir })
}
