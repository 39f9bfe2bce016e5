package catalog

import (
	"iter"

	"strake/internal/layout"
	"strake/meta/state/internal/index"
)

// Segment returns a segment's record.
func (v *View) Segment(id layout.SegmentID) (Segment, bool) {
	s := v.t.Segment(id)
	if s == nil {
		return Segment{}, false
	}
	return *s, true
}

// AllOfVolume iterates over a volume's segments in id order.
func (v *View) AllOfVolume(id layout.VolumeID) iter.Seq[*Segment] {
	return v.segments(v.t.ByVolume, uint64(id), 0)
}

// AllUnsealed iterates over a volume's allocated and open segments in id order.
func (v *View) AllUnsealed(id layout.VolumeID) iter.Seq[*Segment] {
	return v.segments(v.t.Unsealed, uint64(id), 0)
}

// AllOnDevice iterates in id order over the segments above after that have a shard on the device.
func (v *View) AllOnDevice(id layout.DeviceID, after layout.SegmentID) iter.Seq[*Segment] {
	return v.segments(v.t.byDevice, uint64(id), after)
}

// ordered is an index.Set or an index.Split.
type ordered interface {
	Ascend(owner, after uint64, fn func(member uint64) bool)
}

func (v *View) segments(x ordered, owner uint64, after layout.SegmentID) iter.Seq[*Segment] {
	return func(yield func(*Segment) bool) {
		x.Ascend(owner, uint64(after), func(id uint64) bool { return yield(v.t.Segment(layout.SegmentID(id))) })
	}
}

// Empty reports whether no segment has a shard on the device.
func (v *View) Empty(id layout.DeviceID) bool { return !v.t.byDevice.Owns(uint64(id)) }

// SegmentsOfVolume lists a volume's segments, in every state.
func (v *View) SegmentsOfVolume(id layout.VolumeID, after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.ByVolume, uint64(id), after, most)
}

// StoredOfVolume lists a volume's segments whose shards exist, and are not about to be deleted.
func (v *View) StoredOfVolume(id layout.VolumeID, after layout.SegmentID, most int) (page []Segment, more bool) {
	most = clampPage(most)
	for s := range v.segments(v.t.ByVolume, uint64(id), after) {
		if s.State == Allocated || !v.Needed(s) {
			continue
		}
		if len(page) == most {
			return page, true
		}
		page = append(page, *s)
	}
	return page, false
}

// SegmentsOnDevice lists the segments with a shard on the device.
func (v *View) SegmentsOnDevice(id layout.DeviceID, after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.byDevice, uint64(id), after, most)
}

// Unsealed lists a volume's allocated and open segments.
func (v *View) Unsealed(id layout.VolumeID, after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.Unsealed, uint64(id), after, most)
}

// Allocated lists all segments whose shards are being created.
func (v *View) Allocated(after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.allocated, all, after, most)
}

// Unfinalized lists all segments that are sealed, needed and not finalized.
// Those of purged volumes are among them.
func (v *View) Unfinalized(after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.unfinalized, all, after, most)
}

// Deletable lists segments that are dropped or no longer needed. Segments of
// purged volumes are listed by volume.
func (v *View) Deletable(after layout.SegmentID, most int) (page []Segment, more bool) {
	most = clampPage(most)
	v.t.deletable.Ascend(all, uint64(after), func(id uint64) bool {
		s := v.t.Segment(layout.SegmentID(id))
		if of, ok := v.t.Volumes.Get(s.Volume); ok && v.keptForBackup(s, of) {
			return true
		}
		more = len(page) == most
		if !more {
			page = append(page, *s)
		}
		return !more
	})
	return page, more
}

// Damaged lists finalized segments that are needed and have shards marked lost.
func (v *View) Damaged(after layout.SegmentID, most int) (page []Segment, more bool) {
	return v.page(v.t.lost, all, after, most)
}

func (v *View) page(x ordered, owner uint64, after layout.SegmentID, most int) (page []Segment, more bool) {
	most = clampPage(most)
	x.Ascend(owner, uint64(after), func(id uint64) bool {
		if len(page) == most {
			more = true
			return false
		}
		page = append(page, *v.t.Segment(layout.SegmentID(id)))
		return true
	})
	return page, more
}

// Purged lists volumes that are being deleted permanently.
func (v *View) Purged(after layout.VolumeID, most int) (page []Volume, more bool) {
	return v.volumesIn(v.t.purged, after, most)
}

// Unrecovered lists volumes, removed ones too, that have unsealed segments and
// no holder.
func (v *View) Unrecovered(after layout.VolumeID, most int) (page []Volume, more bool) {
	return v.volumesIn(v.t.orphaned, after, most)
}

func (v *View) volumesIn(x index.Set, after layout.VolumeID, most int) (page []Volume, more bool) {
	most = clampPage(most)
	x.Ascend(all, uint64(after), func(id uint64) bool {
		if len(page) == most {
			more = true
			return false
		}
		vol, _ := v.Volume(layout.VolumeID(id))
		page = append(page, vol)
		return true
	})
	return page, more
}
