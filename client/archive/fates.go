package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/prefix"
	"strake/internal/errs"
	"strake/internal/layout"
)

// byTenant splits names that are sorted by tenant.
func byTenant(names []layout.VolumeName) (tenants [][]layout.VolumeName) {
	for i, n := range names {
		if i == 0 || n.Tenant != names[i-1].Tenant {
			tenants = append(tenants, nil)
		}
		tenants[len(tenants)-1] = append(tenants[len(tenants)-1], n)
	}
	return tenants
}

// follow records in a tenant's archives whether their volumes were renamed or removed. If a list of volumes
// is unreadable, it continues without that list, and returns that error.
func (s *Store) follow(ctx context.Context, tenant string, list []Info) error {
	var of []*Info
	var archives []lineage.Archive
	for i, a := range list {
		if a.State == StateComplete && a.Kind != format.KindCheckpoint {
			of, archives = append(of, &list[i]), append(archives, lineage.Archive{Name: a.name().Volume, Origin: a.origin, TakenAt: a.TakenAt, CreatedAt: a.CreatedAt})
		}
	}
	if len(archives) == 0 {
		return nil
	}
	lists, damage := s.root().Lists(ctx, tenant)
	expiries, err := s.root().Expiries(ctx, tenant)
	for i, fate := range lineage.Follow(archives, lists) {
		a, n := of[i], of[i].stored
		a.Removed, a.superseded = fate.Removed, fate.Superseded
		if fate.Name != n.Volume {
			a.RenamedTo = layout.VolumeName{Tenant: tenant, Volume: fate.Name}.String()
		}
		if e := expiries[n.Volume][n.Snapshot]; a.Removed && e.Origin == a.origin {
			a.ExpiresAt = e.At
		}
	}
	return cmp.Or(err, damage)
}

// lastName returns the name that the archive's volume has now, or had when it was removed.
func (a Info) lastName() string { return cmp.Or(a.RenamedTo, headOf(a.name())) }

// RecordVolumes records in the store which of the cell's volumes have been renamed or removed. A cell does that by itself
// for the stores of its policies, and Create does it for its tenant. If the S3 credentials may not list the
// tenants, it covers only the given tenant.
func (s *Store) RecordVolumes(ctx context.Context, cell *client.Cell, tenant string) error {
	return errs.Wrap(s.eachTenant(ctx, tenant, func(tenant string) error { return s.root().UpdateList(ctx, cell, tenant) }), "record the volumes in %s", s.URL())
}

// eachTenant visits the tenants that have archives and that the S3 credentials may access. If the
// credentials cannot list tenants, it visits only the given one.
func (s *Store) eachTenant(ctx context.Context, given string, visit func(tenant string) error) error {
	tenants, err := s.root().Tenants(ctx)
	if errors.Is(err, errs.PermissionDenied) && layout.CheckName("", given) == nil {
		tenants, err = []string{given}, nil
	}
	failures := []error{err}
	for _, tenant := range tenants {
		if err := visit(tenant); tenant == given || !errors.Is(err, errs.PermissionDenied) {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// SetExpiry sets the expiry date of archives of removed volumes. The archives must come from List. A cell
// whose policies use the store removes them on that date. The zero time clears the date. Errors:
// ErrInvalidArgument (a volume is not removed), and those of package s3.
func (s *Store) SetExpiry(ctx context.Context, archives []Info, at time.Time) error {
	byVolume := map[string][]Info{}
	for _, a := range archives {
		if !a.Removed {
			return errs.New(errs.InvalidArgument, "set the expiry of "+a.Name, "its volume is not known to be removed")
		}
		byVolume[headOf(a.name())] = append(byVolume[headOf(a.name())], a)
	}
	for _, volume := range slices.Sorted(maps.Keys(byVolume)) {
		n := byVolume[volume][0].name()
		stored, err := s.root().Expiries(ctx, n.Tenant)
		dates := prefix.Expiries{}
		maps.Copy(dates, stored[n.Volume])
		for _, a := range byVolume[volume] {
			dates[cmp.Or(a.stored, a.name()).Snapshot] = prefix.Expiry{Origin: a.origin, At: at.UTC()}
		}
		maps.DeleteFunc(dates, func(_ string, e prefix.Expiry) bool { return e.At.IsZero() })
		if err == nil {
			err = s.root().PutExpiries(ctx, n, dates)
		}
		if err != nil {
			return errs.Wrap(err, "set the expiry of the archives of %s", volume)
		}
	}
	return nil
}

// Recoverable filters archives from List, and returns those whose volume the cell has or can still undelete.
// It asks the cell, and does not depend on what the store has recorded.
func (s *Store) Recoverable(ctx context.Context, cell *client.Cell, archives []Info) ([]Info, error) {
	asked, found := map[string]bool{}, map[string]bool{}
	for _, a := range archives {
		tenant := a.name().Tenant
		if a.Cell != cell.ID() || asked[tenant] {
			continue
		}
		asked[tenant] = true
		for _, removed := range []bool{true, false, true} { // a volume that is removed or undeleted meanwhile is in one of the lists
			volumes, err := cell.Volumes(ctx, tenant, removed)
			if err != nil {
				return nil, err
			}
			for _, v := range volumes {
				for _, own := range archivesOf(archives, cell.ID(), v) {
					found[own.Name] = true
				}
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(archives), func(a Info) bool { return !found[a.Name] }), nil
}

// RemoveDue removes expired archives, unless their volume can still be undeleted. It clears the expiry
// dates of archives whose volume has been undeleted. Chunk servers call it every hour. tenant is as for
// RecordVolumes.
func (s *Store) RemoveDue(ctx context.Context, cell *client.Cell, tenant string) error {
	return s.eachTenant(ctx, tenant, func(tenant string) error {
		all, err := s.root().Expiries(ctx, tenant)
		if err != nil || len(all) == 0 {
			return err
		}
		// The removed volumes are listed first, so that one that is undeleted meanwhile is in either list.
		undeletable, err := cell.Volumes(ctx, tenant, true)
		if err == nil {
			err = s.root().UpdateList(ctx, cell, tenant)
		}
		for _, volume := range slices.Sorted(maps.Keys(all)) {
			if err == nil {
				err = s.removeDueOf(ctx, cell, layout.VolumeName{Tenant: tenant, Volume: volume}, all[volume], undeletable)
			}
		}
		return err
	})
}

func (s *Store) removeDueOf(ctx context.Context, cell *client.Cell, n layout.VolumeName, dates prefix.Expiries, undeletable []client.VolumeInfo) error {
	list, err := s.listDirectories(ctx, []layout.VolumeName{n})
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(a Info) bool { return a.ExpiresAt.IsZero() })
	if len(list) < len(dates) {
		maps.DeleteFunc(dates, func(snapshot string, _ prefix.Expiry) bool {
			return !slices.ContainsFunc(list, func(a Info) bool { return a.stored.Snapshot == snapshot })
		})
		if err := s.root().PutExpiries(ctx, n, dates); err != nil {
			return err
		}
	}
	for _, v := range undeletable {
		own := archivesOf(list, cell.ID(), v)
		list = slices.DeleteFunc(list, func(a Info) bool { return slices.Contains(own, a) })
	}
	list = slices.DeleteFunc(list, func(a Info) bool { return a.ExpiresAt.After(time.Now()) })
	return s.removeExpired(ctx, cell, list, "its volume was removed, and its date has come", func() error { return nil })
}
