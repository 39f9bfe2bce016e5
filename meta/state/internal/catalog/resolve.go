package catalog

import (
	"strconv"

	"strake/internal/errs"
	"strake/internal/layout"
)

func CheckRef(r VolumeRef, op string) error {
	if r.ID == 0 && r.Name == "" {
		return errs.New(errs.InvalidArgument, op, "neither id nor name")
	}
	if len(r.Name) > layout.MaxName || len(r.Tenant) > layout.MaxName {
		return errs.New(errs.InvalidArgument, op, "a name of more than %d characters", layout.MaxName)
	}
	return nil
}

func (r VolumeRef) number() string { return strconv.FormatUint(uint64(r.ID), 10) }

func (r VolumeRef) key() string {
	if r.Tenant == "" {
		r.Tenant = layout.DefaultTenant
	}
	return NameKey(r.Tenant, r.Name)
}

// PathOf is a volume's name for messages.
func PathOf(tenant, name string) string {
	return layout.VolumeName{Tenant: tenant, Volume: name}.String()
}

// Resolve returns a copy of a volume's record. It finds removed volumes only by ID, and never purged ones.
func (t *Tables) Resolve(op string, ref VolumeRef) (*Volume, error) {
	id, what := ref.ID, PathOf(ref.Tenant, ref.Name)
	if id == 0 {
		id, _ = t.Names.Get(ref.key())
	} else {
		what = ref.number()
	}
	if v := t.Volume(id); v != nil && !v.Purged {
		return v, nil
	}
	return nil, errs.New(errs.NotFound, op, "there is no volume %s", what).WithHint("`strake volume ls` lists them")
}

// ResolveRemoved finds a removed volume. If several have the same name, ref must give the ID.
func (t *Tables) ResolveRemoved(ref VolumeRef) (*Volume, error) {
	op := "undelete volume"
	if ref.ID != 0 {
		if v := t.Volume(ref.ID); v != nil && v.Removed && !v.Purged {
			return v, nil
		}
		return nil, errs.New(errs.NotFound, op, "there is no removed volume %s", ref.number()).WithHint("`strake volume ls --removed` lists them")
	}
	var found []layout.VolumeID
	prefix := ref.key() + "/"
	t.removedNames.Ascend(prefix, func(key string, id layout.VolumeID) bool {
		if len(key) < len(prefix) || key[:len(prefix)] != prefix {
			return false
		}
		found = append(found, id)
		return len(found) < 2
	})
	switch len(found) {
	case 0:
		return nil, errs.New(errs.NotFound, op, "there is no removed volume %s", PathOf(ref.Tenant, ref.Name)).WithHint("`strake volume ls --removed` lists them")
	case 1:
		return t.Volume(found[0]), nil
	}
	return nil, errs.New(errs.InvalidArgument, op, "several removed volumes are called %s, among them %d and %d", PathOf(ref.Tenant, ref.Name), found[0], found[1]).
		WithHint("choose one with --id; `strake volume ls --removed` shows when each was removed")
}

// ResolveSnapshot returns a copy of the record of a volume's named snapshot.
func (t *Tables) ResolveSnapshot(op string, ref VolumeRef, name string) (*Frozen, error) {
	v, err := t.Resolve(op, ref)
	if err != nil {
		return nil, err
	}
	id, ok := t.SnapshotNames.Get(SnapshotKey(v.FamilyID(), name))
	if !ok {
		return nil, errs.New(errs.NotFound, op, "there is no snapshot %s@%s", v.FullName(), name).WithHint("list the snapshots with `strake snapshot ls %s`", v.FullName())
	}
	return t.SnapshotOf(id), nil
}
