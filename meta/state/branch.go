package state

import (
	"cmp"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// branch returns the record of a new branch that starts at snapshot f. The caller sets its name.
func (t *machine) branch(f *Frozen, epoch layout.Epoch) *Volume {
	parent := t.Volume(f.Volume)
	t.Last.Volume++
	v := &Volume{ID: t.Last.Volume, SizeBytes: f.SizeBytes, Geometry: parent.Geometry, Class: parent.Class, Tier: parent.Tier,
		Epoch: epoch, Closed: true, LastSeq: f.Seq, Origin: f.ID}
	v.Root, v.Cuts = f.Map()
	v.Root.Own, v.Root.Pages = 0, 0 // all blocks are inherited
	if f.Seq > 0 {
		catalog.AddCut(v, Cut{Before: epoch + 1, Seq: f.Seq})
	}
	return v
}

func (c CloneVolume) check() error {
	if err := checkSnapshotRef("clone volume", c.Volume, c.Snapshot); err != nil {
		return err
	}
	if err := layout.CheckName("tenant", cmp.Or(c.Tenant, layout.DefaultTenant)); err != nil {
		return errs.As(err, errs.InvalidArgument, "clone volume")
	}
	return errs.As(layout.CheckName("volume", c.Name), errs.InvalidArgument, "clone volume")
}

func (c CloneVolume) apply(t *machine, r *Result) error {
	f, err := t.ResolveOnFlash("clone volume", c.Volume, c.Snapshot)
	if err != nil {
		return err
	}
	if c.Origin != 0 && c.Origin != f.ID {
		return errs.New(errs.NotFound, "clone volume", "there is no snapshot %d", c.Origin)
	}
	if err := t.Volume(f.Volume).NotInFileSystem("clone volume"); err != nil {
		return err
	}
	c.Tenant = cmp.Or(c.Tenant, layout.DefaultTenant)
	if id, taken := t.Names.Get(catalog.NameKey(c.Tenant, c.Name)); taken {
		return t.nameTaken("clone volume to "+catalog.PathOf(c.Tenant, c.Name), id)
	}
	if err := AdmitUsage(t.View(), "clone volume to "+catalog.PathOf(c.Tenant, c.Name), c.Tenant, 1, f.SizeBytes); err != nil {
		return err
	}
	v := t.branch(f, f.Epoch)
	v.Tenant, v.Name = c.Tenant, c.Name
	t.PutVolume(v)
	r.Volume = v.ID
	r.emit(VolumeCloned{Volume: v.ID, Snapshot: f.ID})
	return nil
}

func (c RollbackVolume) check() error {
	return checkSnapshotRef("roll back volume", c.Volume, c.Snapshot)
}

// apply gives the volume's name to a new branch of the snapshot. The previous contents are kept as an
// automatic snapshot of the old branch, which is removed at once if the rollback is a rewind (see RewindEpoch).
func (c RollbackVolume) apply(t *machine, r *Result) error {
	f, err := t.ResolveOnFlash("roll back volume", c.Volume, c.Snapshot)
	if err != nil {
		return err
	}
	old, err := t.Resolve("roll back volume", c.Volume)
	if err != nil {
		return err
	}
	op := "roll back volume " + old.FullName()
	if old.IsIndex() {
		return errs.New(errs.InvalidArgument, op, "%s is a file system, not a plain volume", old.FullName()).
			WithHint("a file system cannot be rolled back: mount the snapshot with `strake mount`, and copy the files from there")
	}
	if err := old.NotInFileSystem(op); err != nil {
		return err
	}
	if old.Removed {
		return errs.New(errs.NotFound, op, "the volume is removed").WithHint("restore it with `strake volume undelete`")
	}
	name := fmt.Sprintf("before-rollback-%d", t.Last.Snapshot+1)
	switch err := t.nameFree(op, old, name); {
	case errs.KindOf(err) == errs.AlreadyExists:
		return errs.New(errs.AlreadyExists, op, "the current contents would be saved as %s, and a snapshot of that name exists", name).
			WithHint("remove that snapshot, or take another snapshot first so that the next number is used")
	case err != nil:
		return err
	}
	if err := AdmitResize(t.View(), op, old, f.SizeBytes); err != nil {
		return err
	}
	rewinds := c.RewindEpoch != 0
	if rewinds {
		if err := t.Rewindable(op, old, c.RewindEpoch, f); err != nil {
			return err
		}
	}
	// Check for a writer last, so that a caller does not evict one only to be refused for another reason.
	switch {
	case old.Holder != 0:
		return t.LeaseHeld(op, old)
	case old.Unsealed > 0:
		return errs.New(errs.Busy, op, "its writer has exited and it is not recovered yet").WithHint("retry later")
	}
	kept := t.takeSnapshot(old, name, AutomaticSnapshot, old.LastSeq, c.AtUnix, r)
	origin, size := f, f.SizeBytes
	if rewinds {
		origin, size = t.HiddenCopy(f), max(size, old.SizeBytes)
	}
	v := t.branch(origin, max(old.Epoch, origin.Epoch))
	v.SizeBytes = size
	v.Tenant, v.Name, v.Class, v.Family = old.Tenant, old.Name, old.Class, old.FamilyID()
	v.LimitBytes, v.LimitOps = old.LimitBytes, old.LimitOps
	if old.LeasedK != 0 { // older branches may still have a former geometry
		v.Geometry, v.LeasedK, v.LeasedM = old.Geometry, old.Geometry.K, old.Geometry.M
	}
	old.Removed, old.Purged, old.Undecided = true, true, ""
	t.PutVolume(old)
	t.PutVolume(v)
	r.Volume, r.Snapshot = v.ID, kept.ID
	r.emit(VolumeRolledBack{Volume: v.ID, Old: old.ID, Snapshot: f.ID, Kept: kept.ID})
	if rewinds {
		t.removeSnapshot(kept, r)
	}
	return nil
}

func (c PinSnapshot) check() error {
	if c.Snapshot != 0 {
		return nil
	}
	return checkSnapshotRef("open snapshot", c.Volume, c.Name)
}

// apply pins a snapshot. The session can then read it even if it is removed.
func (c PinSnapshot) apply(t *machine, r *Result) error {
	op := "open snapshot " + c.Name
	f := t.SnapshotOf(c.Snapshot)
	if c.Snapshot == 0 {
		var err error
		if f, err = t.ResolveSnapshot("open snapshot", c.Volume, c.Name); err != nil {
			return err
		}
	}
	if f == nil || f.Removed {
		return errs.New(errs.NotFound, op, "there is no snapshot %d", c.Snapshot).WithHint("it has been removed; `strake snapshot ls` lists the remaining snapshots")
	}
	if err := t.OnFlash("open snapshot "+f.Name, f); err != nil {
		return err
	}
	s, ok := t.Sessions.Get(c.Session)
	if !ok {
		return errs.New(errs.LeaseLost, op, "session %d has ended", c.Session).WithHint("open a new session")
	}
	r.Snapshot, r.Volume = f.ID, f.Volume
	at, has := slices.BinarySearch(s.Pins, f.ID)
	switch {
	case has:
		r.Repeat = true
		return nil
	case len(s.Pins) == MaxPins:
		return errs.New(errs.Overloaded, op, "the session has %d snapshots open, at most %d are allowed", MaxPins, MaxPins).WithHint("close some")
	}
	changed := *s
	changed.Pins = slices.Insert(slices.Clone(s.Pins), at, f.ID)
	t.PutSession(&changed)
	return nil
}

func (c UnpinSnapshot) check() error { return nil }

func (c UnpinSnapshot) apply(t *machine, r *Result) error {
	s, ok := t.Sessions.Get(c.Session)
	if !ok {
		r.Repeat = true
		return nil
	}
	at, has := slices.BinarySearch(s.Pins, c.Snapshot)
	if !has {
		r.Repeat = true
		return nil
	}
	changed := *s
	changed.Pins = slices.Delete(slices.Clone(s.Pins), at, at+1)
	t.PutSession(&changed)
	t.unpinned(c.Snapshot, r)
	return nil
}

// unpinned deletes a removed snapshot that is no longer in use after losing a pin.
func (t *machine) unpinned(id layout.SnapshotID, r *Result) {
	if f := t.SnapshotOf(id); f != nil {
		t.dropUnused(f, r)
	}
}

func (t *machine) dropSession(s *Session, r *Result) {
	t.Sessions.Delete(s.ID)
	t.UnpinAll(s)
	for _, id := range s.Pins {
		t.unpinned(id, r)
	}
}

// FlattenVolume requests that a branch become independent of its origin. Stop cancels the request. The next
// lease holder copies the inherited blocks. A RecordRoot with Flat set completes the request.
type FlattenVolume struct {
	ID     CommandID `cbor:"1,keyasint,omitempty"`
	Volume VolumeRef `cbor:"2,keyasint"`
	Stop   bool      `cbor:"3,keyasint,omitempty"`
}

func (c FlattenVolume) check() error { return catalog.CheckRef(c.Volume, "flatten volume") }

// apply does nothing to a volume that has no origin or is already flat.
func (c FlattenVolume) apply(t *machine, r *Result) error {
	v, err := t.Resolve("flatten volume", c.Volume)
	if err != nil {
		return err
	}
	r.Volume = v.ID
	want := !c.Stop && v.Origin != 0 && v.Flat == 0
	if v.Flattening == want {
		r.Repeat = true
		return nil
	}
	v.Flattening = want
	t.PutVolume(v)
	return nil
}
