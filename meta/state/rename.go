package state

import (
	"cmp"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// RenameVolume gives a volume, with its snapshots and tags, another name within its tenant.
type RenameVolume struct {
	Volume VolumeRef `cbor:"2,keyasint,omitempty" since:"10"`
	Name   string    `cbor:"3,keyasint,omitempty" since:"10"`
}

// VolumeRenamed is the event of RenameVolume.
type VolumeRenamed struct {
	Volume layout.VolumeID
	Old    string
}

func (VolumeRenamed) event() {}

func (RenameVolume) Type() Type           { return TypeRenameVolume }
func (RenameVolume) CommandID() CommandID { return 0 }
func (RenameVolume) since() uint32        { return 10 }

func (c RenameVolume) check() error {
	return cmp.Or(catalog.CheckRef(c.Volume, ""), errs.As(layout.CheckName("volume", c.Name), errs.InvalidArgument, ""))
}

func (c RenameVolume) apply(t *machine, r *Result) error {
	v, err := t.Resolve("", c.Volume)
	if err != nil {
		return err
	}
	if err := c.admit(t, v); err != nil {
		return err
	}
	for _, id := range t.SnapshotsOf(v.FamilyID()) { // an eviction in progress has archived under the old name
		if f := t.SnapshotOf(id); f.Kind == TagSnapshot {
			f.EvictionEpoch++
			t.PutSnapshot(f)
		}
	}
	r.Volume = v.ID
	r.emit(VolumeRenamed{Volume: v.ID, Old: v.Name})
	t.Rename(v, c.Name)
	return nil
}

// admit refuses the rename while something depends on the old name. A writer uses the name to reconnect,
// and an evicted tag's archive is looked up by it.
func (c RenameVolume) admit(t *machine, v *Volume) error {
	if v.IsData() {
		return v.NotInFileSystem("")
	}
	if v.Removed {
		return errs.New(errs.NotFound, "", "the volume is removed").WithHint("restore it with `strake volume undelete`")
	}
	if _, taken := t.Names.Get(catalog.NameKey(v.Tenant, c.Name)); taken {
		return errs.New(errs.AlreadyExists, "", "the name %s is in use", c.Name).WithHint("choose another name")
	}
	if holder, held := t.Sessions.Get(v.Holder); held && !holder.Janitor {
		return errs.New(errs.LeaseHeld, "", "it is being written by %s", holder.Owner).WithHint("stop the writer, or detach the volume")
	}
	for _, id := range t.SnapshotsOf(v.FamilyID()) {
		if f := t.SnapshotOf(id); f.Evicted.URL != "" {
			return errs.New(errs.Busy, "", "its tag %s is evicted to an archive that has the volume's name", f.Name).
				WithHint("first run `strake stage %s@%s --wait`, or remove the tag", v.FullName(), f.Name)
		}
	}
	return nil
}

// RenameSnapshot gives a snapshot or a tag another name. It keeps its ID, data, holds and readers.
type RenameSnapshot struct {
	Volume VolumeRef `cbor:"1,keyasint,omitempty" since:"12"`
	From   string    `cbor:"2,keyasint,omitempty" since:"12"`
	To     string    `cbor:"3,keyasint,omitempty" since:"12"`
}

func (RenameSnapshot) Type() Type           { return TypeRenameSnapshot }
func (RenameSnapshot) CommandID() CommandID { return 0 }
func (RenameSnapshot) since() uint32        { return 12 }

func (c RenameSnapshot) check() error {
	const op = "rename snapshot"
	return cmp.Or(checkSnapshotRef(op, c.Volume, c.From), checkSnapshotRef(op, c.Volume, c.To))
}

func (c RenameSnapshot) apply(t *machine, r *Result) error {
	const op = "rename snapshot"
	f, err := t.ResolveSnapshot(op, c.Volume, c.From)
	if err != nil {
		return err
	}
	if _, taken := t.SnapshotNames.Get(catalog.SnapshotKey(f.Family, c.To)); taken {
		return errs.New(errs.AlreadyExists, op, "the name %s is in use", c.To).WithHint("choose another name")
	}
	f.Name, r.Volume = c.To, f.Volume
	t.PutSnapshot(f)
	return nil
}
