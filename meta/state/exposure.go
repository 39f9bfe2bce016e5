package state

import "strake/internal/layout"

// EachVolume visits the volumes that are not removed, in id order. visit must not
// change them.
func (v *View) EachVolume(visit func(*Volume)) {
	v.t.volumes.Scan(func(_ layout.VolumeID, vol *Volume) bool {
		if !vol.Removed && !vol.Purged {
			visit(vol)
		}
		return true
	})
}

// LostWithAHost finds the segments that have more than m shards on one host, and the
// hosts concerned. hostOf numbers the devices' hosts. It reads every segment.
func (v *View) LostWithAHost(hostOf map[layout.DeviceID]int) (segments LostSegments, hosts map[int]bool) {
	segments, hosts = LostSegments{v, map[layout.VolumeID][]*Segment{}}, map[int]bool{}
	shards := map[int]uint8{}
	v.t.segments.Scan(func(id layout.SegmentID, _ string) bool {
		s := v.t.segment(id)
		clear(shards)
		exposed := false
		for _, p := range s.Placements {
			host, ok := hostOf[p.Device]
			if !ok {
				continue
			}
			if shards[host]++; shards[host] > s.Geometry.M && v.Needed(s) {
				hosts[host], exposed = true, true
			}
		}
		if exposed {
			segments.by[s.Volume] = append(segments.by[s.Volume], s)
		}
		return true
	})
	return segments, hosts
}

// CheckSize refuses a volume that a cell of total bytes could not hold. A geometry of
// zero stands for the default; one that the cell cannot hold is not its concern.
func (v *View) CheckSize(op string, size uint64, want layout.Geometry, total uint64) error {
	if g, err := v.t.geometryFor(op, want); err == nil && g.Valid() {
		return checkFits(op, size, g, total)
	}
	return nil
}
