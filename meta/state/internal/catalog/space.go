package catalog

import "strake/internal/layout"

// HeldBySnapshots estimates the bytes, including parity, that a volume's snapshots keep from being freed.
// Hidden snapshots count too. It adds the segments that only snapshots need to the garbage that they keep
// from being collected. It reads all of the volume's segments.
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

// inherited estimates the bytes, including parity, that vol at root needs from its pre-rollback branches.
// That is everything its origin needs, unless a root of its own counts fewer inherited blocks.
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

// Frees returns the bytes that removing a snapshot frees immediately, and an estimate of what garbage
// collection can free afterwards. Both include parity. It reads all of the branch's segments.
func (v *View) Frees(f *Frozen) (now, later uint64) {
	if v.t.InUse(f.ID) {
		return 0, 0
	}
	now = v.Holds(f) + v.heldByAncestors(f)
	newest, of := v.t.Newest(f.Volume), layout.Seq(0)
	vol, ok := v.t.Volumes.Get(f.Volume)
	if !ok || vol.Purged || newest == nil || newest.ID != f.ID {
		return now, 0 // the branch is purged, or a newer snapshot still prevents collection
	}
	if before := v.t.newestExcept(f.Volume, f.ID); before != nil {
		of = before.Seq
	}
	return now, v.uncleaned(vol, of, f.Seq)
}

// heldByAncestors returns the bytes held by the hidden (removed but still needed) ancestors of f that would be
// deleted with f. If f is the only snapshot of a purged branch, removing it also releases the branch's
// origin.
func (v *View) heldByAncestors(f *Frozen) uint64 {
	branch, ok := v.t.Volumes.Get(f.Volume)
	if !ok || !branch.Purged || v.t.newestExcept(f.Volume, f.ID) != nil {
		return 0
	}
	origin, ok := v.t.Snapshots.Get(branch.Origin)
	if !ok || !origin.Removed {
		return 0
	}
	if branches, isRead := v.StandOn(origin.ID); isRead || len(branches) > 1 {
		return 0
	}
	return v.Holds(origin) + v.heldByAncestors(origin)
}

// Holds returns the bytes, including parity, that f needs and that neither the head nor another snapshot of
// its branch does. It ignores clones and readers of f. It reads all of the branch's retired segments.
func (v *View) Holds(f *Frozen) (bytes uint64) {
	v.eachRetired(f.Volume, func(s *Segment, needed *Frozen) {
		if needed != nil && v.t.neededByOther(s, f.ID) == nil {
			bytes += s.Seal.StoredBytes()
		}
	})
	return bytes
}

// eachRetired calls fn with each sealed segment that the head does not need. It also passes a snapshot that
// needs the segment, or nil.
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

// uncleaned estimates the garbage in the head's data segments whose first seq is in (above, upTo]. It
// prorates the total garbage, as of the newest root, by stored bytes. It returns 0 unless vol is Counted.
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
		case s.Seal.First <= vol.Root.Covers: // the root's counts exclude later segments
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

// needs returns the bytes that the newest root's own blocks and map pages take in full stripes.
func (v *Volume) needs() uint64 { return v.striped(v.Root.Own + v.Root.Pages) }

// striped returns the bytes that a number of blocks take in full stripes, including parity.
func (v *Volume) striped(blocks uint64) uint64 {
	return blocks * layout.BlockSize / uint64(v.Geometry.K) * uint64(v.Geometry.Shards())
}

// records lists the records that make up a volume as users see it: its own first, then the pre-rollback
// branches that still have snapshots, including hidden ones.
func (v *View) records(vol *Volume) []layout.VolumeID {
	list := []layout.VolumeID{vol.ID}
	if vol.Family == 0 {
		return list // never rolled back
	}
	seen := map[layout.VolumeID]bool{vol.ID: true}
	add := func(id layout.SnapshotID) { // It follows origins, which may be hidden snapshots.
		f, ok := v.t.Snapshots.Get(id)
		for ok && f.Family == vol.Family && !seen[f.Volume] {
			seen[f.Volume] = true
			list = append(list, f.Volume)
			f, ok = v.t.Snapshots.Get(v.t.Volume(f.Volume).Origin)
		}
	}
	add(vol.Origin)
	v.t.ofFamily.Ascend(uint64(vol.Family), 0, func(id uint64) bool { add(layout.SnapshotID(id)); return true })
	return list
}

// FrozenSeq returns the seq of a branch's newest snapshot, even a hidden one, or 0 if it has none. A segment
// of the head that begins at or before that seq stays needed even if the head retires it.
func (v *View) FrozenSeq(id layout.VolumeID) layout.Seq {
	if f := v.t.Newest(id); f != nil {
		return f.Seq
	}
	return 0
}

// Outlived tracks snapshot rotation in a branch. Any and Tag are the seqs of the newest snapshot and the
// newest tag known to have been removed while they were the branch's oldest snapshot. 0 means none.
type Outlived struct{ Any, Tag layout.Seq }

// HeldOf returns the part of a branch's log that its snapshots hold. Its Outlived field tells garbage
// collection that the snapshots are being rotated, so that the oldest will probably be removed too. That
// field comes from known, and is 0 unless all remaining snapshots, including hidden ones, are newer than
// that seq. Tags are meant to last, so if the oldest snapshot is a tag, only the removal of earlier tags
// counts as rotation. If that tag has a hold, which prevents its removal, the field is 0.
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

// Oldest reports whether all other snapshots of f's branch, including hidden ones, are newer than f. The
// record of f may already have been deleted.
func (v *View) Oldest(f *Frozen) bool {
	first, ok := v.t.Snapshots.Get(v.t.SnapshotTree.BySeq.First(f.Volume, 0, f.ID))
	return !ok || first.Seq > f.Seq
}

// StoredByFamily returns the bytes in the sealed segments of a volume as users see it, which includes the
// pre-rollback branches that still have snapshots.
func (v *View) StoredByFamily(vol *Volume) (bytes uint64) {
	for _, id := range v.records(vol) {
		if of, ok := v.t.Volumes.Get(id); ok {
			bytes += of.StoredBytes
		}
	}
	return bytes
}

// Space is the space that volumes use, in bytes. Shared data counts toward the volume that owns its segment.
type Space struct {
	Live      uint64 // as of the newest roots, parity not counted
	Stored    uint64 // in sealed segments of volumes whose live data was counted
	Garbage   uint64 // the part of Stored that is garbage
	Uncounted uint64 // in sealed segments of volumes that had no root yet, and in those from before a rollback
	Removed   uint64 // in sealed segments of removed volumes: kept for undelete, or being deleted
}

// Space sums the space that all volumes use.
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

// rolledBack reports whether vol is a former branch of a volume that still exists.
func (v *View) rolledBack(vol *Volume) bool {
	if !vol.Purged {
		return false
	}
	head, ok := v.VolumeByName(vol.Tenant, vol.Name)
	return ok && head.Family == vol.FamilyID()
}
