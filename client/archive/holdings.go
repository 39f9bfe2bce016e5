package archive

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// holding is what a store has for one name. RestoreAll, RestoreSettings and VerifyAll all work from holdings,
// so that they agree on which archives belong to a name, and on what is missing.
type holding struct {
	name layout.VolumeName
	// archives are complete, and oldest first. They are those of the volumes whose last name this is, whatever their
	// names were at the time, and the checkpoints of the run.
	archives []Info
	faults   []fault
}

// fault is a part of the store that a restore needs and cannot get.
type fault struct {
	Info
	err error
}

// holdings returns those that a pattern of List names, in order.
func (s *Store) holdings(ctx context.Context, pattern string) (all []*holding, _ error) {
	directories, err := s.root().Volumes(ctx, pattern)
	if err != nil {
		return nil, err
	}
	if pattern != "" && !strings.HasSuffix(pattern, "/") {
		return []*holding{s.holdingOf(ctx, directories[0])}, nil
	}
	for _, tenant := range byTenant(directories) {
		found := s.holdingsIn(ctx, tenant)
		for _, name := range slices.Sorted(maps.Keys(found)) {
			all = append(all, found[name])
		}
	}
	return all, nil
}

// holdingOf returns the holding of a name that the caller has chosen. If no volume has that name any more, or it is
// that of one archive, it stands for the archives that were made under it.
func (s *Store) holdingOf(ctx context.Context, n layout.VolumeName) *holding {
	found := s.holdingsIn(ctx, s.directoriesOf(ctx, n))
	h := found[headOf(n)]
	vacated := len(h.archives) == 0
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if other := found[name]; other != h {
			h.faults = append(h.faults, other.faults...)
			for _, a := range other.archives {
				if vacated && headOf(a.name()) == headOf(n) {
					a.superseded = false
					h.archives = append(h.archives, a)
				}
			}
		}
	}
	oldestFirst(h.archives)
	return h
}

// directoriesOf returns a name and, unless it is that of one archive, the former names of the volume that has it.
func (s *Store) directoriesOf(ctx context.Context, n layout.VolumeName) []layout.VolumeName {
	directories := []layout.VolumeName{n}
	if n.Snapshot != "" {
		return directories
	}
	lists, _ := s.root().Lists(ctx, n.Tenant) // follow meets the error again
	for _, l := range lists {
		for _, former := range l.FormerNames(n.Volume) {
			if other := (layout.VolumeName{Tenant: n.Tenant, Volume: former}); !slices.Contains(directories, other) {
				directories = append(directories, other)
			}
		}
	}
	return directories
}

// holdingsIn reads some directories of one tenant, and returns their holdings by name.
func (s *Store) holdingsIn(ctx context.Context, directories []layout.VolumeName) map[string]*holding {
	found := map[string]*holding{}
	var complete []Info
	for _, n := range directories {
		archives, faults := s.completeArchives(ctx, n)
		complete, found[headOf(n)] = append(complete, archives...), &holding{name: layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}, faults: faults}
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
			found[name] = &holding{name: n}
		}
		found[name].archives = append(found[name].archives, a)
	}
	return found
}

// completeArchives lists the complete archives under a name, and returns the others as faults. An
// unfinished archive of a policy is none if an earlier one is complete: a cell can be lost at any time.
func (s *Store) completeArchives(ctx context.Context, n layout.VolumeName) (complete []Info, faults []fault) {
	list, err := s.listVolume(ctx, n)
	if err == nil && len(list) == 0 && n.Snapshot == "" {
		err = checkNoData(ctx, s.repo(n))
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
		if _, _, err := s.lookUp(ctx, a.Name); err != nil {
			faults = append(faults, fault{a, err})
		}
	}
	return complete, faults
}

// checkNoData fails if the store has data of a volume that has no archives.
func checkNoData(ctx context.Context, r repo.Repo) error {
	objects, err := r.Inventory(ctx)
	if err != nil || len(objects) == 0 {
		return err
	}
	if roots, err := r.Roots(ctx); err != nil || slices.ContainsFunc(roots, func(root repo.Root) bool { return root.Draft }) {
		return err // its first archive has just been begun
	}
	return errs.New(errs.Corrupt, "", "the store has %s of its data, but no manifest", layout.CountText(len(objects), "object", "objects")).
		WithHint("recover the manifests from the bucket's versions or a replica; if its archives were removed on purpose, run that `strake archive rm` again")
}

// ofVolume returns the archives of the volume that holds the name.
func (h *holding) ofVolume() []Info {
	return slices.DeleteFunc(slices.Clone(h.archives), func(a Info) bool { return a.superseded || a.Kind == format.KindCheckpoint })
}
