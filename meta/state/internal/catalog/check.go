package catalog

import (
	"maps"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Check verifies the invariants in the package comment, and names the first one that is violated. It reads
// the whole state. It is meant for tests, and for a server that suspects memory corruption.
func (v *View) Check() error {
	for _, check := range []func(*Tables) error{checkIDs, checkServers, checkVolumes, checkSegments, checkSnapshots, checkDerived, CheckQoS} {
		if err := check(v.t); err != nil {
			return err
		}
	}
	return nil
}

func broken(format string, args ...any) error {
	return errs.New(errs.Internal, "check state", format, args...).
		WithHint("this is a bug: stop this server and keep its log")
}

func checkIDs(t *Tables) error {
	server, _, _ := t.Servers.Max()
	device, _, _ := t.Devices.Max()
	session, _, _ := t.Sessions.Max()
	volume, _, _ := t.Volumes.Max()
	segment, _, _ := t.Segments.Max()
	snapshot, _, _ := t.Snapshots.Max()
	if snapshot > t.Last.Snapshot || server > t.Last.Server || device > t.Last.Device || session > t.Last.Session || volume > t.Last.Volume || segment > t.Last.Segment {
		return broken("I1: an id lies beyond the highest handed out: %+v", t.Last)
	}
	if t.Recent.Len() > MaxRecent || t.Recent.Len() != t.RecentOrder.Len() {
		return broken("I9: %d commands remembered, %d in order", t.Recent.Len(), t.RecentOrder.Len())
	}
	return nil
}

func checkServers(t *Tables) (err error) {
	listed := 0
	t.Servers.Scan(func(id layout.ServerID, s *Server) bool {
		for _, d := range s.Devices {
			if dev, ok := t.Devices.Get(d); !ok || dev.Server != id {
				err = broken("I2: server %d lists device %d, which is not its own", id, d)
			}
			listed++
		}
		return err == nil
	})
	if err == nil && listed != t.Devices.Len() {
		err = broken("I2: %d devices, %d listed by servers", t.Devices.Len(), listed)
	}
	return err
}

func checkVolumes(t *Tables) (err error) {
	t.Volumes.Scan(func(_ layout.VolumeID, v *Volume) bool {
		if _, ok := t.Sessions.Get(v.Holder); v.Holder != 0 && !ok {
			err = broken("I3: volume %d is held by session %d, which is gone", v.ID, v.Holder)
			return false
		}
		err = v.Check()
		return err == nil
	})
	return err
}

// Check verifies the invariants that involve only the volume's record.
func (v *Volume) Check() error {
	switch {
	case layout.CheckName("volume", v.Name) != nil || layout.CheckName("tenant", v.Tenant) != nil || !v.Geometry.Valid() || CheckSize("check", v.SizeBytes) != nil:
		return broken("I3: volume %d: name %q/%q, geometry %v, size %d", v.ID, v.Tenant, v.Name, v.Geometry, v.SizeBytes)
	case v.Purged && !v.Removed || v.Behind && v.Origin == 0 || v.Epoch == 0 && (v.Holder != 0 || !v.Closed):
		return broken("I3: volume %d: removed %v, purged %v, epoch %d, holder %d, closed %v", v.ID, v.Removed, v.Purged, v.Epoch, v.Holder, v.Closed)
	case v.Undecided != "" && v.Closed || len(v.Undecided) > MaxUndecided:
		return broken("I3: volume %d is undecided though its epochs are closed", v.ID)
	case v.Root.Covers > v.LastSeq || len(v.Root.Page) > MaxRootPage || (v.Root.Number == 0) != (len(v.Root.Page) == 0):
		return broken("I4: volume %d: root %d covers %d of %d", v.ID, v.Root.Number, v.Root.Covers, v.LastSeq)
	case len(v.Cuts) > MaxCuts || v.LastCut() > v.LastSeq:
		return broken("I5: volume %d: %d cuts up to %d of %d", v.ID, len(v.Cuts), v.LastCut(), v.LastSeq)
	}
	for i, c := range v.Cuts {
		if c.Before > v.Epoch+1 || i > 0 && (c.Before <= v.Cuts[i-1].Before || c.Seq <= v.Cuts[i-1].Seq) {
			return broken("I5: volume %d: cut %d (before epoch %d, seq %d) does not follow the one before", v.ID, i, c.Before, c.Seq)
		}
	}
	return nil
}

// CheckSegment verifies the invariants between a segment and its volume.
func (v *Volume) CheckSegment(s *Segment) error {
	if s.Epoch > v.Epoch || !v.Allows(s.Geometry) {
		return broken("I6: segment %d of epoch %d, %v, in volume %d at epoch %d, %v", s.ID, s.Epoch, s.Geometry, v.ID, v.Epoch, v.Geometry)
	}
	if s.Unsealed() && s.Epoch < v.Epoch && (v.Closed || s.Map || s.State == Allocated) {
		return broken("I8: segment %d (%v) of epoch %d outlives its epoch in volume %d at epoch %d", s.ID, s.State, s.Epoch, v.ID, v.Epoch)
	}
	if s.Map || s.Unsealed() || s.State == Dropped {
		return nil
	}
	if s.Seal.Last > v.LastSeq || s.Retired > uint64(v.Root.Covers)+1 || s.Retired != 0 && s.Retired < uint64(s.Seal.Last) {
		return broken("I7: segment %d ends at %d, retired at %d, in volume %d at seq %d", s.ID, s.Seal.Last, s.Retired, v.ID, v.LastSeq)
	}
	for _, c := range v.Cuts {
		if s.Epoch < c.Before && s.Seal.Last > c.Seq {
			return broken("I5: segment %d of epoch %d ends at %d, beyond the cut at %d before epoch %d", s.ID, s.Epoch, s.Seal.Last, c.Seq, c.Before)
		}
	}
	return nil
}

// checkNeeded compares Needed with a brute-force scan of all snapshots.
func (t *Tables) checkNeeded(s *Segment, v *Volume) error {
	want := s.State != Dropped && s.Retired == 0 && v.hasHead(s)
	t.Snapshots.Scan(func(_ layout.SnapshotID, f *Frozen) bool {
		switch {
		case f.Volume != v.ID || s.State == Dropped:
		case s.Map:
			want = want || s.Born <= f.Root.Number && (s.Retired == 0 || uint64(f.Root.Number) < s.Retired)
		default:
			want = want || s.Seal.First <= f.Seq && (s.Retired == 0 || uint64(f.Root.Covers) < s.Retired)
		}
		return true
	})
	if got := t.Needed(s, v); got != want {
		return broken("I13: segment %d is needed: %v, and taken for needed: %v", s.ID, want, got)
	}
	return nil
}

func checkSegments(t *Tables) (err error) {
	t.Segments.Scan(func(id layout.SegmentID, record string) bool {
		var s *Segment
		if s, err = Unpack(id, record); err != nil {
			err = broken("I6: segment %d: %v", id, err)
			return false
		}
		v, ok := t.Volumes.Get(s.Volume)
		if !ok {
			err = broken("I6: segment %d of volume %d, which is gone", id, s.Volume)
			return false
		}
		if err = v.CheckSegment(s); err == nil {
			err = t.checkNeeded(s, v)
		}
		for _, p := range s.Placements {
			if _, ok := t.Devices.Get(p.Device); !ok && err == nil {
				err = broken("I6: segment %d on device %d, which is not there", id, p.Device)
			}
		}
		return err == nil
	})
	return err
}

// checkDerived rebuilds the indexes and counters from the records, and compares them with those of t.
func checkDerived(t *Tables) (err error) {
	w := New()
	w.Cell, w.Last, w.Applied = t.Cell, t.Last, t.Applied
	volumes := make(map[layout.VolumeID]*Volume)
	t.Volumes.Scan(func(id layout.VolumeID, v *Volume) bool {
		c := *v
		c.Segments, c.Unsealed, c.StoredBytes, c.RetiredBytes, c.ReservedBytes, c.FormerSegments, c.FormerBytes, c.NarrowSegments = 0, 0, 0, 0, 0, 0, 0, 0
		volumes[id] = &c
		return true
	})
	t.Snapshots.Scan(func(_ layout.SnapshotID, f *Frozen) bool { w.PutSnapshot(f); return true })
	t.Sessions.Scan(func(_ layout.SessionID, s *Session) bool { w.PutSession(s); return true })
	t.Segments.Scan(func(id layout.SegmentID, _ string) bool {
		s := t.Segment(id)
		w.PutSegment(s, volumes[s.Volume])
		return true
	})
	t.Volumes.Scan(func(id layout.VolumeID, v *Volume) bool {
		c := volumes[id]
		w.PutVolume(c)
		if c.Segments != v.Segments || c.Unsealed != v.Unsealed || c.StoredBytes != v.StoredBytes || c.RetiredBytes != v.RetiredBytes || c.ReservedBytes != v.ReservedBytes ||
			c.FormerSegments != v.FormerSegments || c.FormerBytes != v.FormerBytes || c.NarrowSegments != v.NarrowSegments {
			err = broken("I10: volume %d counts %d segments, %d unsealed, %d and %d bytes; it has %d, %d, %d, %d", id,
				v.Segments, v.Unsealed, v.StoredBytes, v.ReservedBytes, c.Segments, c.Unsealed, c.StoredBytes, c.ReservedBytes)
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	if !maps.Equal(maps.Collect(w.usage.Scan), maps.Collect(t.usage.Scan)) {
		return broken("I10: the usage of tenants does not match their volumes")
	}
	if w.SnapshotNames.Len() != t.SnapshotNames.Len() || w.byDigest.Len() != t.byDigest.Len() || w.SnapshotTree.BySeq.Len() != t.SnapshotTree.BySeq.Len() || w.SnapshotTree.ByRoot.Len() != t.SnapshotTree.ByRoot.Len() {
		return broken("I10: %d names and %d places of snapshots; there are %d and %d", t.SnapshotNames.Len(), t.SnapshotTree.BySeq.Len(), w.SnapshotNames.Len(), w.SnapshotTree.BySeq.Len())
	}
	if w.dropped != t.dropped || w.Names.Len() != t.Names.Len() || w.removedNames.Len() != t.removedNames.Len() {
		return broken("I10: %d dropped, %d names, %d removed names; there are %d, %d, %d",
			t.dropped, t.Names.Len(), t.removedNames.Len(), w.dropped, w.Names.Len(), w.removedNames.Len())
	}
	names := [...]string{"volume", "unsealed", "replayed", "held", "allocated", "unfinalized", "deletable", "lost", "purged", "orphaned",
		"retired", "freeing", "family", "branches", "pinned", "undigested"}
	if !t.byDevice.Equal(w.byDevice) {
		return broken(`I10: the index "device" differs from its records`)
	}
	t = t.settled()
	for i, x := range t.indexes() {
		if !x.Equal(*w.indexes()[i]) {
			return broken("I10: the index %q differs from its records", names[i])
		}
	}
	return nil
}

// settled returns the tables as they will be when FreeSegments has finished with all volumes. Until then,
// some unneeded segments are still indexed as needed.
func (t *Tables) settled() *Tables {
	t = t.Clone()
	var all []layout.SegmentID
	t.Segments.Scan(func(id layout.SegmentID, _ string) bool { all = append(all, id); return true })
	for _, id := range all {
		s := t.Segment(id)
		if v := t.Volume(s.Volume); v.Freeing || v.Purged {
			t.Refile(s, v)
		}
	}
	return t
}

// checkSnapshots verifies the snapshots, and the branches and readers that depend on them.
func checkSnapshots(t *Tables) (err error) {
	last := map[layout.VolumeID]*Frozen{}
	t.Snapshots.Scan(func(id layout.SnapshotID, f *Frozen) bool {
		v, ok := t.Volumes.Get(f.Volume)
		was := last[f.Volume]
		if was == nil || was.Seq <= f.Seq {
			last[f.Volume] = f
		}
		switch {
		case f.Check() != nil:
			err = f.Check()
		case !ok || v.FamilyID() != f.Family || f.Seq > v.LastSeq && v.Unsealed == 0 || f.Epoch > v.Epoch || f.Root.Number > v.Root.Number:
			err = broken("I12: snapshot %d of volume %d is none of its history", id, f.Volume)
		case was != nil && was.Seq > f.Seq && !(f.Removed && v.Purged): // A rewind adds such a copy of an older snapshot.
			err = broken("I12: snapshot %d lies before snapshot %d", id, was.ID)
		case f.Removed && !t.Branches.Owns(uint64(id)) && !t.Pinned.Owns(uint64(id)):
			err = broken("I12: nothing stands on snapshot %d, which is removed", id)
		}
		return err == nil
	})
	t.Volumes.Scan(func(id layout.VolumeID, v *Volume) bool {
		if f, ok := t.Snapshots.Get(v.Origin); err == nil && v.Origin != 0 && (!ok || f.Seq > v.LastSeq || f.Epoch > v.Epoch) {
			err = broken("I12: volume %d began at snapshot %d, which is gone or later", id, v.Origin)
		}
		if err == nil {
			err = checkRootOrder(t, id)
		}
		return err == nil
	})
	t.Sessions.Scan(func(id layout.SessionID, s *Session) bool {
		for i, pin := range s.Pins {
			if _, ok := t.Snapshots.Get(pin); err == nil && (!ok || i > 0 && pin <= s.Pins[i-1]) {
				err = broken("I12: session %d reads snapshot %d, which is gone", id, pin)
			}
		}
		return err == nil
	})
	return err
}

// checkRootOrder verifies that the roots of a branch's snapshots do not decrease in the order of BySeq.
func checkRootOrder(t *Tables, branch layout.VolumeID) error {
	was := &Frozen{}
	for id := range t.SnapshotTree.BySeq.From(branch, 0) {
		f, ok := t.Snapshots.Get(id)
		if !ok || was.Root.Number > f.Root.Number || was.Root.Covers > f.Root.Covers {
			return broken("I12: snapshot %d is gone, or lies before snapshot %d", id, was.ID)
		}
		was = f
	}
	return nil
}

// Check verifies the invariants that involve only the snapshot's record.
func (f *Frozen) Check() error {
	switch {
	case layout.CheckName("snapshot", f.Name) != nil || CheckSize("check", f.SizeBytes) != nil || f.Kind > AutomaticSnapshot:
		return broken("I12: snapshot %d: name %q, size %d, kind %d", f.ID, f.Name, f.SizeBytes, f.Kind)
	case f.Root.Covers > f.Seq || max(len(f.Root.Page), len(f.Compacted)) > MaxRootPage || (f.Root.Number == 0) != (len(f.Root.Page) == 0):
		return broken("I12: snapshot %d at seq %d: root %d covers %d", f.ID, f.Seq, f.Root.Number, f.Root.Covers)
	case len(f.Cuts) > MaxCuts || len(f.Holds) > MaxHolds || f.Kind != TagSnapshot && (len(f.Holds) > 0 || f.Digest != nil):
		return broken("I12: snapshot %d has %d cuts and %d holds", f.ID, len(f.Cuts), len(f.Holds))
	case f.Evicted.URL != "" && (f.Evicted.Check() != nil || f.Digest == nil || f.Seq != 0):
		return broken("I12: snapshot %d is evicted, and has data or no digest", f.ID)
	case f.DigestV2 != nil && (len(f.DigestV2) != DigestBytes || f.Digest == nil):
		return broken("I12: snapshot %d has a version 2 digest of %d bytes, or no version 1 digest", f.ID, len(f.DigestV2))
	case f.Digest != nil && len(f.Digest) != DigestBytes || f.Removed && len(f.Holds) > 0:
		return broken("I12: snapshot %d has a digest of %d bytes, or is removed though it is held", f.ID, len(f.Digest))
	}
	for i, c := range f.Cuts {
		if c.Seq <= f.Root.Covers || c.Seq >= f.Seq || i > 0 && (c.Before <= f.Cuts[i-1].Before || c.Seq <= f.Cuts[i-1].Seq) {
			return broken("I12: snapshot %d: cut %d at seq %d", f.ID, i, c.Seq)
		}
	}
	return nil
}

// CheckRecords verifies the invariants that span several records, without the segments.
func (t *Tables) CheckRecords() error {
	for _, check := range []func(*Tables) error{checkIDs, checkServers, checkVolumes, checkSnapshots} {
		if err := check(t); err != nil {
			return err
		}
	}
	return nil
}
