package state

import (
	"cmp"
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c CreateVolume) check() error {
	op := "create volume " + c.Name
	if err := layout.CheckName("volume", c.Name); err != nil {
		return errs.As(err, errs.InvalidArgument, "create volume")
	}
	if c.Tenant != "" {
		if err := layout.CheckName("tenant", c.Tenant); err != nil {
			return errs.As(err, errs.InvalidArgument, "create volume")
		}
	}
	if err := cmp.Or(catalog.CheckSize(op, c.SizeBytes), catalog.CheckSize(op, cmp.Or(c.FileSystem.Bytes, c.SizeBytes)), catalog.CheckTier(op, c.Tier)); err != nil {
		return err
	}
	g := c.Geometry
	switch {
	case g == layout.Geometry{} || g.Valid():
		return nil
	case g.M == 0:
		return errs.New(errs.InvalidArgument, op, "geometry %v has no parity: one lost device would lose data", g).
			WithHint("1+1 is the smallest geometry")
	}
	return errs.New(errs.InvalidArgument, op, "geometry %v", g).
		WithHint("k is 1 to %d, m is 1 to %d", layout.MaxData, layout.MaxParity)
}

// nameTaken is the error for a name that a volume or a file system has.
func (t *machine) nameTaken(op string, id layout.VolumeID) error {
	owner := fmt.Sprint("volume ", id)
	if t.Volume(id).IsIndex() {
		owner = "a file system"
	}
	return errs.New(errs.AlreadyExists, op, "the name belongs to %s", owner).WithHint("choose another name")
}

func (c CreateVolume) apply(t *machine, r *Result) error {
	if c.Tenant == "" {
		c.Tenant = layout.DefaultTenant
	}
	op := "create volume " + catalog.PathOf(c.Tenant, c.Name)
	if id, taken := t.Names.Get(catalog.NameKey(c.Tenant, c.Name)); taken {
		return t.nameTaken(op, id)
	}
	if c.FileSystem.Of != 0 {
		return c.createDataVolume(t, op, r)
	}
	if err := t.CheckClass(op, c.Class); err != nil {
		return err
	}
	g, err := t.GeometryFor(op, c.Geometry, c.Tier)
	if err != nil {
		return err
	}
	v := &Volume{Tenant: c.Tenant, Name: c.Name, SizeBytes: c.SizeBytes, Geometry: g, Class: c.Class, Tier: c.Tier, FileSystem: c.FileSystem}
	if err := t.CheckCapacity(op, v.QuotaBytes(), g, c.Tier); err != nil && !c.Overcommit {
		return err
	}
	if err := AdmitUsage(t.View(), op, c.Tenant, 1, v.QuotaBytes()); err != nil {
		return err
	}
	t.addVolume(v, r)
	return nil
}

// addVolume gives a new volume its ID, and records it.
func (t *machine) addVolume(v *Volume, r *Result) {
	t.Last.Volume++
	v.ID, v.Closed = t.Last.Volume, true
	t.PutVolume(v)
	r.Volume = v.ID
	r.emit(VolumeCreated{Volume: v.ID})
}

func (c ResizeVolume) check() error {
	if err := catalog.CheckRef(c.Volume, "resize volume"); err != nil {
		return err
	}
	return catalog.CheckSize("resize volume", c.SizeBytes)
}

func (c ResizeVolume) apply(t *machine, r *Result) error {
	v, err := t.Resolve("resize volume", c.Volume)
	if err != nil {
		return err
	}
	op := "resize volume " + v.FullName()
	if v.IsIndex() {
		return c.resizeFileSystem(t, v, r)
	}
	if err := v.NotInFileSystem(op); err != nil {
		return err
	}
	if c.SizeBytes < v.SizeBytes {
		if !c.Shrink {
			return errs.New(errs.InvalidArgument, op, "%d bytes is less than its current %d; data beyond the new size would be lost", c.SizeBytes, v.SizeBytes).
				WithHint("request shrinking explicitly")
		}
		switch {
		case v.Holder == 0 || c.Session == v.Holder && c.Epoch != v.Epoch:
			return errs.New(errs.LeaseLost, op, "shrinking requires the volume's lease").WithHint("open the volume for writing, and first discard the data beyond the new size")
		case c.Session != v.Holder:
			return t.LeaseHeld(op, v)
		}
	} else if err := t.CheckCapacity(op, c.SizeBytes, v.Geometry, v.Tier); err != nil && !c.Overcommit {
		return err
	}
	if err := AdmitResize(t.View(), op, v, c.SizeBytes); err != nil {
		return err
	}
	old := v.SizeBytes
	v.SizeBytes = c.SizeBytes
	t.PutVolume(v)
	r.Volume = v.ID
	if old != v.SizeBytes {
		r.emit(VolumeResized{Volume: v.ID, Old: old, New: v.SizeBytes})
	}
	return nil
}

func (c RemoveVolume) check() error { return catalog.CheckRef(c.Volume, "remove volume") }

func (c UndeleteVolume) check() error { return catalog.CheckRef(c.Volume, "undelete volume") }

func (c PurgeVolume) check() error { return nil }

func (c RemoveVolume) apply(t *machine, r *Result) error {
	v, err := t.Resolve("remove volume", c.Volume)
	if err != nil {
		return err
	}
	if v.Holder != 0 {
		return t.LeaseHeld("remove volume "+v.FullName(), v)
	}
	if err := t.checkRemovable("remove volume "+v.FullName(), v, c.Now); err != nil {
		return err
	}
	r.Volume = v.ID
	if !v.Removed {
		v.Removed, v.RemovedAtUnix = true, c.AtUnix
		t.PutVolume(v)
		r.emit(VolumeRemoved{Volume: v.ID})
	}
	if c.Now {
		t.purge(v, r)
	}
	return nil
}

func (c UndeleteVolume) apply(t *machine, r *Result) error {
	v, err := t.ResolveRemoved(c.Volume)
	if err != nil {
		return err
	}
	op := "undelete volume " + v.FullName()
	if id, taken := t.Names.Get(catalog.NameKey(v.Tenant, v.Name)); taken {
		return errs.New(errs.AlreadyExists, op, "the name is now used by volume %d", id).WithHint("remove that volume first")
	}
	if err := AdmitUsage(t.View(), op, v.Tenant, 1, v.QuotaBytes()); err != nil {
		return err
	}
	v.Removed, v.RemovedAtUnix = false, 0
	t.PutVolume(v)
	r.Volume = v.ID
	r.emit(VolumeUndeleted{Volume: v.ID})
	return nil
}

func (c PurgeVolume) apply(t *machine, r *Result) error {
	v := t.Volume(c.Volume)
	r.Volume = c.Volume
	if (v == nil && c.Volume != 0 && c.Volume <= t.Last.Volume) || v != nil && v.Purged {
		r.Repeat = true
		return nil
	}
	if v == nil {
		return errs.New(errs.NotFound, "purge volume", "volume %d never existed", c.Volume)
	}
	if !v.Removed {
		return errs.New(errs.Conflict, "purge volume "+v.FullName(), "it is not removed").WithHint("remove it first")
	}
	if v.Holder != 0 {
		return t.LeaseHeld("purge volume "+v.FullName(), v)
	}
	if err := t.checkRemovable("purge volume "+v.FullName(), v, true); err != nil {
		return err
	}
	t.purge(v, r)
	return nil
}

// checkRemovable refuses to remove a volume that has a held tag. It also refuses to purge an unrecovered
// volume that has snapshots, because clones may need stripes in its unsealed segments.
func (t *machine) checkRemovable(op string, v *Volume, purging bool) error {
	for _, id := range t.SnapshotsOf(v.FamilyID()) {
		f, _ := t.Snapshots.Get(id)
		if len(f.Holds) > 0 {
			return errs.New(errs.Busy, op, "its tag %s is held by %s", f.Name, f.Holds[0]).WithHint("release it with `strake tag release`")
		}
	}
	if !purging {
		return nil
	}
	if v.Unsealed > 0 && t.Newest(v.ID) != nil {
		return errs.New(errs.Busy, op, "its writer has exited, it is not recovered yet, and it has snapshots").WithHint("retry later")
	}
	return t.checkDataVolumesIdle(op, v)
}

// purge removes the volume's snapshots, and makes its segments deletable unless a clone or reader needs them.
// It does not visit the segments, so their number does not matter. The volume's record remains until its last
// segment and snapshot are gone.
func (t *machine) purge(v *Volume, r *Result) {
	for _, data := range t.DataVolumes(v.ID) {
		data.Removed = true
		t.purge(data, r)
	}
	v.Purged, v.Undecided = true, ""
	t.PutVolume(v)
	r.emit(VolumePurged{Volume: v.ID})
	for _, id := range t.SnapshotsOf(v.FamilyID()) {
		t.removeSnapshot(t.SnapshotOf(id), r)
	}
	if v := t.Volume(v.ID); v != nil {
		t.releaseUnused(v, r)
	}
}
