package archive

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
)

// archiveSet is the set of archives that a store has for one name. RestoreAll, RestoreSettings and VerifyAll
// all work from these sets, so that they agree on which archives belong to a name, and on what is missing.
type archiveSet struct {
	name layout.VolumeName
	// archives are complete, and oldest first. They include the archives of all volumes whose most recent
	// name is name, even if they were archived under another one, and the checkpoints of the run with that
	// name.
	archives   []Info
	faults     []fault
	mostRecent versions.Version // of the checkpoints; set by resolve
}

// fault is a part of the store that a restore needs and cannot get.
type fault struct {
	Info
	err error
}

// archiveSets returns the archive sets that match a List pattern, in order.
func (s *Store) archiveSets(ctx context.Context, pattern string) (all []*archiveSet, _ error) {
	directories, err := s.root().Volumes(ctx, pattern)
	if err != nil {
		return nil, err
	}
	if pattern != "" && !strings.HasSuffix(pattern, "/") {
		return []*archiveSet{s.archiveSetOf(ctx, directories[0])}, nil
	}
	for _, tenant := range byTenant(directories) {
		found := s.archiveSetsIn(ctx, tenant)
		for _, name := range slices.Sorted(maps.Keys(found)) {
			all = append(all, found[name])
		}
	}
	return all, nil
}

// archiveSetOf returns the archive set of a name that the caller has chosen. If no volume has that name any
// more, or the name denotes a single archive, the set has the archives that were made under that name.
func (s *Store) archiveSetOf(ctx context.Context, n layout.VolumeName) *archiveSet {
	found := s.archiveSetsIn(ctx, s.directoriesOf(ctx, n))
	set := found[headOf(n)]
	vacated := len(set.archives) == 0
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if other := found[name]; other != set {
			set.faults = append(set.faults, other.faults...)
			for _, a := range other.archives {
				if vacated && headOf(a.name()) == headOf(n) {
					a.superseded = false
					set.archives = append(set.archives, a)
				}
			}
		}
	}
	oldestFirst(set.archives)
	return set
}

// directoriesOf returns n, followed by the former names of the volume that is now called n. If n denotes a
// single archive, it returns only n.
func (s *Store) directoriesOf(ctx context.Context, n layout.VolumeName) []layout.VolumeName {
	directories := []layout.VolumeName{n}
	if n.Snapshot != "" {
		return directories
	}
	lists, _ := s.root().Lists(ctx, n.Tenant) // follow hits the same error and reports it
	for _, former := range lineage.Directories(n.Volume, lists)[1:] {
		directories = append(directories, layout.VolumeName{Tenant: n.Tenant, Volume: former})
	}
	return directories
}

// archiveSetsIn reads some directories of one tenant, and returns their archive sets by name.
func (s *Store) archiveSetsIn(ctx context.Context, directories []layout.VolumeName) map[string]*archiveSet {
	found := map[string]*archiveSet{}
	var complete []Info
	for _, n := range directories {
		archives, faults := s.completeArchives(ctx, n)
		complete, found[headOf(n)] = append(complete, archives...), &archiveSet{name: layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}, faults: faults}
	}
	tenant := directories[0].Tenant
	if err := s.follow(ctx, tenant, complete); err != nil {
		first := found[headOf(directories[0])]
		first.faults = append(first.faults, fault{Info{Name: tenant + "/", State: StateUnreadable}, errs.Wrap(err, "find its renamed and removed volumes")})
	}
	slices.SortStableFunc(complete, func(a, b Info) int {
		return cmp.Or(a.TakenAt.Compare(b.TakenAt), cmp.Compare(a.origin.Snapshot, b.origin.Snapshot), a.CreatedAt.Compare(b.CreatedAt))
	})
	for _, a := range complete {
		name := a.lastName()
		if found[name] == nil {
			n, _ := layout.ParseVolumeName(name) // the list has only valid names
			found[name] = &archiveSet{name: n}
		}
		found[name].archives = append(found[name].archives, a)
	}
	return found
}

// completeArchives lists the complete archives under a name, and returns the others as faults. A policy's
// unfinished archive is not a fault if an earlier archive is complete, because a cell can be lost in the
// middle of archiving.
func (s *Store) completeArchives(ctx context.Context, n layout.VolumeName) (complete []Info, faults []fault) {
	list, err := s.listVolume(ctx, n)
	if err == nil && len(list) == 0 && n.Snapshot == "" {
		err = s.repo(n).CheckNoData(ctx)
	}
	if err != nil {
		return nil, []fault{{Info{Name: n.String(), State: StateUnreadable}, errs.Wrap(err, "list its archives")}}
	}
	complete = slices.DeleteFunc(slices.Clone(list), func(a Info) bool { return a.State != StateComplete })
	for _, a := range list {
		name, _, _ := strings.Cut(a.name().Snapshot, ".") // a policy may have added the snapshot's ID
		if a.State == StateComplete || a.State == StateUnfinished && len(complete) > 0 && layout.IsScheduledSnapshot(name) {
			continue
		}
		if _, err := s.find(ctx, a.stored); err != nil {
			faults = append(faults, fault{a, err})
		}
	}
	if n.Snapshot == "" {
		faults = append(faults, s.lostManifestFaults(ctx, n, false)...)
	}
	return complete, faults
}

// lostManifestFaults returns the fault of a directory that has lost its newest manifest. strict is as for
// prefix.Prefix.Lost.
func (s *Store) lostManifestFaults(ctx context.Context, n layout.VolumeName, strict bool) []fault {
	lost, err := s.root().Lost(ctx, n, strict)
	if lost != "" {
		err = prefix.LostError(lost)
	}
	if err == nil {
		return nil
	}
	return []fault{{Info{Name: cmp.Or(lost, n.String()), State: StateUnreadable}, err}}
}

// resolve gives the archives of a set their names, states and order.
func (s *Store) resolve(ctx context.Context, set *archiveSet) error {
	catalog, err := s.root().Catalog(ctx, set.name)
	list := make([]versions.Version, len(set.archives))
	for i, a := range set.archives {
		list[i] = versions.Version{Archive: a.summary, Fate: lineage.Fate{Removed: a.Removed, Superseded: a.superseded}}
	}
	versions.Resolve(list, catalog)
	for i, v := range list {
		set.archives[i].version = v
	}
	versions.Sort(set.archives, func(a Info) versions.Archive { return a.version.Archive })
	list = slices.DeleteFunc(list, func(v versions.Version) bool { return v.Kind != format.KindCheckpoint })
	if len(list) > 0 {
		versions.Sort(list, func(v versions.Version) versions.Archive { return v.Archive })
		set.mostRecent = versions.MostRecent(list)
	}
	return err
}

// ofVolume returns the archives of the last volume that had the name, without checkpoints.
func (set *archiveSet) ofVolume() []Info {
	return slices.DeleteFunc(slices.Clone(set.archives), func(a Info) bool { return a.superseded || a.Kind == format.KindCheckpoint })
}
