package catalog

import "strake/internal/layout"

// HeldBySnapshots is about what a volume's snapshots keep from coming back, parity
// included, those that are hidden too: what they alone need, and what cleaning would
// give back but for them. It reads all of the volume's segments.
func (v *View) HeldBySnapshots(vol *Volume) (bytes uint64) {
	for _, id := range v.records(vol) {
		v.eachRetired(id, func(s *Segment, needed *Frozen) {
			if needed != nil {
				bytes += s.Seal.StoredBytes()
			}
		})
	}
	bytes -= min(bytes, v.inherited(vol, vol.Root))
	if newest := v.t.Newest(vol.ID); newest != nil {
		bytes += v.uncleaned(vol, 0, newest.Seq)
	}
	return bytes
}

// inherited is about what a record, as of one of its roots, still needs of the records
// that it was rolled back from, parity included: all that its origin needs, until its
// own writer has counted less.
func (v *View) inherited(vol *Volume, root Root) uint64 {
	origin, ok := v.t.Snapshots.Get(vol.Origin)
	if !ok || origin.Family != vol.Family {
		return 0
	}
	bytes := v.inherited(v.t.Volume(origin.Volume), origin.Root)
	v.eachRetired(origin.Volume, func(s *Segment, _ *Frozen) {
		if origin.Needs(s) {
			bytes += s.Seal.StoredBytes()
		}
	})
	if root.Pages == 0 {
		return bytes // the root is the origin's
	}
	return min(bytes, vol.striped(root.Live-min(root.Live, root.Own)))
}

// Needs reports whether a snapshot was taken while a sealed segment of its branch was in
// use.
func (f *Frozen) Needs(s *Segment) bool {
	if s.Map {
		return s.Born <= f.Root.Number && (s.Retired == 0 || uint64(f.Root.Number) < s.Retired)
	}
	return s.Seal.First <= f.Seq && (s.Retired == 0 || uint64(f.Root.Covers) < s.Retired)
}

// Frees is what removing a snapshot gives back at once, and about what cleaning can
// give back then, parity included. It reads all of its branch's segments.
func (v *View) Frees(f *Frozen) (now, later uint64) {
	if v.t.InUse(f.ID) {
		return 0, 0
	}
	now = v.Holds(f)
	newest, of := v.t.Newest(f.Volume), layout.Seq(0)
	vol, ok := v.t.Volumes.Get(f.Volume)
	if !ok || vol.Purged || newest == nil || newest.ID != f.ID {
		return now, 0 // what it has below a newer one can't be cleaned for that one
	}
	if before := v.t.newestExcept(f.Volume, f.ID); before != nil {
		of = before.Seq
	}
	return now, v.uncleaned(vol, of, f.Seq)
}

// Holds is what no head and no other snapshot of its branch needs of a snapshot, parity
// included, whatever depends on it. It reads all of the branch's retired segments.
func (v *View) Holds(f *Frozen) (bytes uint64) {
	v.eachRetired(f.Volume, func(s *Segment, needed *Frozen) {
		if needed != nil && v.t.neededByOther(s, f.ID) == nil {
			bytes += s.Seal.StoredBytes()
		}
	})
	return bytes
}

// eachRetired calls fn with the segments that the head does not need and a
// snapshot that needs them, if any.
func (v *View) eachRetired(id layout.VolumeID, fn func(s *Segment, needed *Frozen)) {
	list := v.t.Retired
	if vol, _ := v.t.Volumes.Get(id); vol != nil && vol.Purged {
		list = v.t.ByVolume
	}
	list.Ascend(uint64(id), 0, func(m uint64) bool {
		if s := v.t.Segment(layout.SegmentID(m)); s.State == Sealed || s.State == Finalized {
			fn(s, v.t.neededBy(s))
		}
		return true
	})
}

// uncleaned is about how much garbage lies in the segments that the head names and that
// begin above one seq and at or below another: their part of the garbage that the newest
// root's counts tell of. 0 before anybody counted.
func (v *View) uncleaned(vol *Volume, above, upTo layout.Seq) uint64 {
	if !vol.Counted() {
		return 0
	}
	var stored, within uint64
	v.t.ByVolume.Ascend(uint64(vol.ID), 0, func(m uint64) bool {
		s := v.t.Segment(layout.SegmentID(m))
		switch {
		case s.Retired != 0 || s.State != Sealed && s.State != Finalized:
		case s.Map:
			stored += s.Seal.StoredBytes()
		case s.Seal.First <= vol.Root.Covers: // else the root knows nothing of it
			stored += s.Seal.StoredBytes()
			if s.Seal.First > above && s.Seal.First <= upTo {
				within += s.Seal.StoredBytes()
			}
		}
		return true
	})
	if stored == 0 {
		return 0
	}
	garbage := stored - min(stored, vol.needs())
	return uint64(float64(garbage) * float64(within) / float64(stored))
}

// needs is what the blocks that the newest root counts take.
func (v *Volume) needs() uint64 { return v.striped(v.Root.Own + v.Root.Pages) }

// striped is what so many blocks take in full stripes, in bytes on all shards.
func (v *Volume) striped(blocks uint64) uint64 {
	return blocks * layout.BlockSize / uint64(v.Geometry.K) * uint64(v.Geometry.Shards())
}

// records are the records of a volume as users see it: its own, and those that
// rollbacks made of it and whose snapshots stand, hidden ones too.
func (v *View) records(vol *Volume) []layout.VolumeID {
	list := []layout.VolumeID{vol.ID}
	if vol.Family == 0 {
		return list // never rolled back
	}
	seen := map[layout.VolumeID]bool{vol.ID: true}
	add := func(id layout.SnapshotID) (origin layout.SnapshotID) {
		f, ok := v.t.Snapshots.Get(id)
		if !ok || f.Family != vol.Family {
			return 0
		}
		of, ok := v.t.Volumes.Get(f.Volume)
		if !ok {
			return 0
		}
		if !seen[of.ID] {
			seen[of.ID] = true
			list = append(list, of.ID)
		}
		return of.Origin
	}
	for origin := vol.Origin; origin != 0; { // hidden snapshots too
		origin = add(origin)
	}
	v.t.ofFamily.Ascend(uint64(vol.Family), 0, func(id uint64) bool { add(layout.SnapshotID(id)); return true })
	return list
}

// FrozenSeq is the highest seq that a snapshot of a volume's branch holds, a hidden
// one too; 0: there is none. A segment that begins at or before it is needed,
// whatever the head names.
func (v *View) FrozenSeq(id layout.VolumeID) layout.Seq {
	if f := v.t.Newest(id); f != nil {
		return f.Seq
	}
	return 0
}

// Outlived are the seqs of the newest snapshot, and of the newest tag, of a branch that
// are known to have been removed as the oldest that there was; 0: none is.
type Outlived struct{ Any, Tag layout.Seq }

// HeldOf says what the snapshots of a volume's branch hold. What was outlived counts as
// long as what stands, hidden ones too, is newer. A tag is made to last: while one is
// the oldest only tags that went before it tell that it will go, and nothing does while
// it is held.
func (v *View) HeldOf(id layout.VolumeID, known Outlived) layout.Held {
	held := layout.Held{Newest: v.FrozenSeq(id), Outlived: known.Any}
	oldest, ok := v.t.Snapshots.Get(v.t.SnapshotTree.BySeq.First(id, 0, 0))
	if !ok {
		return held
	}
	if oldest.Kind == TagSnapshot {
		held.Outlived = known.Tag
	}
	if len(oldest.Holds) > 0 || oldest.Seq <= held.Outlived {
		held.Outlived = 0
	}
	return held
}

// Oldest reports whether all other snapshots of its branch, hidden ones too, are newer
// than one that stands or was removed.
func (v *View) Oldest(f *Frozen) bool {
	first, ok := v.t.Snapshots.Get(v.t.SnapshotTree.BySeq.First(f.Volume, 0, f.ID))
	return !ok || first.Seq > f.Seq
}

// StoredByFamily is what the sealed segments of a volume take, and of the records
// that rollbacks made of it, whose snapshots stand: the volume as users see it.
func (v *View) StoredByFamily(vol *Volume) (bytes uint64) {
	for _, id := range v.records(vol) {
		if of, ok := v.t.Volumes.Get(id); ok {
			bytes += of.StoredBytes
		}
	}
	return bytes
}

// Space is what volumes hold, in bytes. Data that a clone shares counts where it lies.
type Space struct {
	Live      uint64 // as of the newest roots, parity not counted
	Stored    uint64 // in sealed segments of volumes whose live data was counted
	Garbage   uint64 // of these
	Uncounted uint64 // in sealed segments of volumes that had no root yet, and in those from before a rollback
	Removed   uint64 // in sealed segments of volumes that were removed: kept for undelete, or on their way out
}

// Space adds up what volumes hold.
func (v *View) Space() (s Space) {
	v.t.Volumes.Scan(func(_ layout.VolumeID, vol *Volume) bool {
		switch {
		case v.rolledBack(vol):
			s.Uncounted += vol.StoredBytes
		case vol.Removed || vol.Purged:
			s.Removed += vol.StoredBytes
		case vol.Counted():
			s.Live, s.Stored, s.Garbage = s.Live+vol.Root.Own*layout.BlockSize, s.Stored+vol.StoredBytes, s.Garbage+vol.Garbage()
		default:
			s.Uncounted += vol.StoredBytes
		}
		return true
	})
	return s
}

// rolledBack reports whether a record's volume lives on in a newer one.
func (v *View) rolledBack(vol *Volume) bool {
	if !vol.Purged {
		return false
	}
	head, ok := v.VolumeByName(vol.Tenant, vol.Name)
	return ok && head.Family == vol.FamilyID()
}
