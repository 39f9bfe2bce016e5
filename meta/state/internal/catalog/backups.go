package catalog

import (
	"slices"
	"strconv"
)

// backedUpRows is the key prefix of the table that lists the index volumes' segments that metadata backups
// refer to. Package nameservers writes it. The key of a segment that was unsealed at the time of the backup
// ends in openSuffix.
const backedUpRows, openSuffix = "backed-up-segments/", "-open"

// keptForBackup reports whether the leader must keep a segment that nothing else needs. No command looks at this, so
// a leader of an earlier release just deletes the segment.
//
// A segment is not kept if it is lost or its volume is purged, or if it would block a drain or a change of
// geometry forever.
func (v *View) keptForBackup(s *Segment, of *Volume) bool {
	if !of.IsIndex() || of.Purged || of.HasFormerGeometry(s) || s.Lost.Count() > int(s.Geometry.M) {
		return false
	}
	leaving := func(p Placement) bool {
		d, ok := v.t.Devices.Get(p.Device)
		return ok && d.Wish != WishNone
	}
	if s.State != Finalized && slices.ContainsFunc(s.Placements, leaving) { // only finalized segments can move
		return false
	}
	key := backedUpRows + strconv.FormatUint(uint64(s.ID), 10)
	_, wasSealed := v.Row(key)
	_, wasOpen := v.Row(key + openSuffix)
	// A compaction drops sealed segments. An open one is dropped if it stays empty, and then only holds a reservation.
	return wasSealed || wasOpen && s.State != Dropped
}

// inUse is Needed without the segments that are kept only for a backup.
func (v *View) inUse(s *Segment) bool {
	of, ok := v.t.Volumes.Get(s.Volume)
	return ok && v.t.Needed(s, of)
}
