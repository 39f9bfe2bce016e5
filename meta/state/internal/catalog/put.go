package catalog

import (
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/state/internal/index"
)

func (t *Tables) PutServer(s *Server) {
	t.FleetChanged = t.Applied
	t.Servers.Set(s.ID, s)
	t.ServerByUUID.Set(string(s.UUID[:]), s.ID)
}

func (t *Tables) PutDevice(d *Device) {
	t.FleetChanged = t.Applied
	t.Devices.Set(d.ID, d)
	t.DeviceByUUID.Set(string(d.UUID[:]), d.ID)
}

func NameKey(tenant, name string) string { return tenant + "/" + name }

func removedKey(v *Volume) string {
	return fmt.Sprintf("%s/%020d", NameKey(v.Tenant, v.Name), uint64(v.ID))
}

// PutVolume stores a copy of v, so the caller may keep changing v.
func (t *Tables) PutVolume(v *Volume) {
	c := *v
	old, _ := t.Volumes.Set(v.ID, &c)
	if old != nil && sameIndexes(old, &c) { // true after most commands on segments
		t.countUsage(&c, 1)
		t.countUsage(old, ^uint64(0))
		return
	}
	t.unindexVolume(old)
	t.indexVolume(&c)
}

// sameIndexes reports whether two records of a volume are in the same indexes.
func sameIndexes(a, b *Volume) bool {
	return a.Tenant == b.Tenant && a.Name == b.Name && a.Removed == b.Removed && a.Purged == b.Purged &&
		a.Holder == b.Holder && a.orphaned() == b.orphaned() && a.Freeing == b.Freeing && a.Origin == b.Origin
}

func (t *Tables) DropVolume(id layout.VolumeID) {
	old, _ := t.Volumes.Delete(id)
	t.unindexVolume(old)
}

func (t *Tables) unindexVolume(v *Volume) {
	if v == nil {
		return
	}
	t.countUsage(v, ^uint64(0))
	switch {
	case v.Purged:
		t.purged.Remove(all, uint64(v.ID))
	case v.Removed:
		t.removedNames.Delete(removedKey(v))
	default:
		t.Names.Delete(NameKey(v.Tenant, v.Name))
	}
	if v.Holder != 0 {
		t.Held.Remove(uint64(v.Holder), uint64(v.ID))
	}
	if v.FileSystem != (FileSystem{}) {
		t.fileSystems.Remove(uint64(v.FileSystem.Of), uint64(v.ID))
	}
	t.orphaned.Remove(all, uint64(v.ID))
	t.freeing.Remove(all, uint64(v.ID))
	if v.Origin != 0 {
		t.Branches.Remove(uint64(v.Origin), uint64(v.ID))
	}
}

func (t *Tables) indexVolume(v *Volume) {
	t.countUsage(v, 1)
	switch {
	case v.Purged:
		t.purged.Add(all, uint64(v.ID))
	case v.Removed:
		t.removedNames.Set(removedKey(v), v.ID)
	default:
		t.Names.Set(NameKey(v.Tenant, v.Name), v.ID)
	}
	if v.Holder != 0 {
		t.Held.Add(uint64(v.Holder), uint64(v.ID))
	}
	if v.FileSystem != (FileSystem{}) && !v.Purged {
		t.fileSystems.Add(uint64(v.FileSystem.Of), uint64(v.ID))
	}
	if v.orphaned() {
		t.orphaned.Add(all, uint64(v.ID))
	}
	if v.Freeing {
		t.freeing.Add(all, uint64(v.ID))
	}
	if v.Origin != 0 {
		t.Branches.Add(uint64(v.Origin), uint64(v.ID))
	}
}

// orphaned reports whether the volume needs a recovery and has no writer.
func (v *Volume) orphaned() bool { return v.Holder == 0 && v.Unsealed > 0 && !v.Purged }

// PutSegment records a segment and brings its volume's counters up to date; v
// is a copy of the volume's record that the caller puts afterwards.
func (t *Tables) PutSegment(s *Segment, v *Volume) {
	old := t.Segment(s.ID)
	if old != nil {
		t.unindexSegment(old, v)
	}
	t.Segments.Set(s.ID, packSegment(s))
	t.indexSegment(s, v)
	if old == nil {
		t.ByVolume.Add(uint64(s.Volume), uint64(s.ID))
	}
	for i, p := range s.Placements {
		if old != nil && old.Placements[i].Device != p.Device {
			t.byDevice.Remove(uint64(old.Placements[i].Device), uint64(s.ID))
		}
	}
	for i, p := range s.Placements { // after all removals: a shard may move to a device that another has left
		if old == nil || old.Placements[i].Device != p.Device {
			t.byDevice.Add(uint64(p.Device), uint64(s.ID))
		}
	}
}

// Refile reindexes a segment after a snapshot was deleted. v is a copy of the volume's record that the caller
// puts afterwards.
func (t *Tables) Refile(s *Segment, v *Volume) {
	t.unindexSegment(s, v)
	t.indexSegment(s, v)
}

func (t *Tables) DropSegment(s *Segment, v *Volume) {
	t.Segments.Delete(s.ID)
	t.unindexSegment(s, v)
	t.ByVolume.Remove(uint64(s.Volume), uint64(s.ID))
	for _, p := range s.Placements {
		t.byDevice.Remove(uint64(p.Device), uint64(s.ID))
	}
}

// segmentIndexes returns the indexes that depend on a segment's state, and whether s belongs in each.
func (t *Tables) segmentIndexes(s *Segment, v *Volume) (places [7]struct {
	in    bool
	of    index.Set
	owner uint64
}) {
	place := func(i int, in bool, of index.Set, owner uint64) {
		places[i].in, places[i].of, places[i].owner = in, of, owner
	}
	place(0, s.Unsealed(), t.Unsealed, uint64(s.Volume))
	place(1, s.Replayed(v), t.Replayed, uint64(s.Volume))
	place(2, s.State == Allocated, t.allocated, all)
	needed := t.Needed(s, v)
	place(3, s.State == Sealed && needed, t.unfinalized, all)
	place(4, !needed && !v.Purged || s.State == Dropped, t.deletable, all)
	place(5, s.Lost != 0 && s.State == Finalized && needed, t.lost, all)
	place(6, s.Retired != 0 && s.State != Dropped, t.Retired, uint64(s.Volume))
	return places
}

// Replayed reports whether a client that opens the volume reads the segment's headers.
func (s *Segment) Replayed(v *Volume) bool {
	if plantedbug.Is(plantedbug.StraddlerNotReplayed) && s.Seal.First <= v.Root.Covers {
		return false
	}
	return !s.Map && (s.State == Sealed || s.State == Finalized) && s.Retired == 0 && s.Seal.Last > v.Root.Covers
}

// indexSegment and unindexSegment do not update ByVolume and byDevice, which most changes do not affect.
func (t *Tables) indexSegment(s *Segment, v *Volume) {
	for _, p := range t.segmentIndexes(s, v) {
		if p.in {
			p.of.Add(p.owner, uint64(s.ID))
		}
	}
	if s.State == Dropped {
		t.dropped++
	}
	v.count(s, 1)
}

func (t *Tables) unindexSegment(s *Segment, v *Volume) {
	for _, p := range t.segmentIndexes(s, v) {
		p.of.Remove(p.owner, uint64(s.ID)) // ignore p.in: the root may have advanced since s was indexed
	}
	if s.State == Dropped {
		t.dropped--
	}
	v.count(s, ^uint64(0))
}

// count adds the segment to the volume's counters (one = 1) or subtracts it (one = -1, wrapping).
func (v *Volume) count(s *Segment, one uint64) {
	if s.State == Dropped {
		return
	}
	v.Segments += one
	v.countGeometry(s, one)
	if s.Unsealed() {
		v.Unsealed += one
		v.ReservedBytes += one * uint64(s.ShardLength) * uint64(s.Geometry.Shards())
		return
	}
	v.StoredBytes += one * s.Seal.StoredBytes()
	if s.Retired != 0 {
		v.RetiredBytes += one * s.Seal.StoredBytes()
	}
}

// Segment returns a copy of the segment's record, or nil if there is none. It panics on a malformed record.
// That can only come from corrupt memory or a bug, and continuing would spread the damage.
func (t *Tables) Segment(id layout.SegmentID) *Segment {
	record, ok := t.Segments.Get(id)
	if !ok {
		return nil
	}
	s, err := ParseSegment(id, record)
	if err != nil {
		panic(errs.As(err, errs.Internal, "read the state's own record"))
	}
	return s
}

// Volume returns a copy of the volume's record to change and put, or nil if there is none. Slices such as
// Cuts and Root.Page are shared: replace them, and never modify them in place.
func (t *Tables) Volume(id layout.VolumeID) *Volume {
	v, ok := t.Volumes.Get(id)
	if !ok {
		return nil
	}
	c := *v
	return &c
}

// PutSession stores a session and indexes its pins. Only it and state's dropSession change sessions.
func (t *Tables) PutSession(s *Session) {
	if old, ok := t.Sessions.Get(s.ID); ok {
		t.UnpinAll(old)
	}
	t.Sessions.Set(s.ID, s)
	for _, id := range s.Pins {
		t.Pinned.Add(uint64(id), uint64(s.ID))
	}
}

func (t *Tables) UnpinAll(s *Session) {
	for _, id := range s.Pins {
		t.Pinned.Remove(uint64(id), uint64(s.ID))
	}
}
