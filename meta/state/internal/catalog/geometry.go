package catalog

import (
	"cmp"

	"strake/internal/layout"
)

// HasFormerGeometry reports whether a segment of the volume is to be rewritten because the geometry was changed.
func (v *Volume) HasFormerGeometry(s *Segment) bool {
	return v.LeasedK != 0 && v.Geometry.Replaces(s.Geometry, s.ID <= v.ReshapedAt)
}

// LeasedGeometry returns the geometry that the volume had when its epoch began. A stored log may have
// allocations that kept using that geometry.
func (v *Volume) LeasedGeometry() layout.Geometry {
	return cmp.Or(layout.Geometry{K: v.LeasedK, M: v.LeasedM}, v.Geometry)
}

// Allows reports whether a segment may have a geometry. k may be narrower, and m differs only after a change.
func (v *Volume) Allows(g layout.Geometry) bool {
	return v.LeasedK != 0 || g.M == v.Geometry.M && g.K <= v.Geometry.K
}

// SetGeometry sets the geometry of a volume's family and data volumes. It visits all their segments.
func (t *Tables) SetGeometry(of *Volume, g layout.Geometry) {
	all := t.DataVolumes(of.ID)
	for _, id := range t.family(of) {
		all = append(all, t.Volume(id))
	}
	for _, v := range all {
		if v.Geometry == g {
			continue
		}
		leased := v.LeasedGeometry()
		v.Geometry, v.LeasedK, v.LeasedM, v.ReshapedAt = g, leased.K, leased.M, t.Last.Segment
		v.FormerSegments, v.FormerBytes, v.NarrowSegments = 0, 0, 0
		t.ByVolume.Ascend(uint64(v.ID), 0, func(id uint64) bool {
			v.countGeometry(t.Segment(layout.SegmentID(id)), 1)
			return true
		})
		t.PutVolume(v)
	}
}

// countGeometry is the part of Volume.count that counts the segments with a narrow or a former geometry.
func (v *Volume) countGeometry(s *Segment, one uint64) {
	if s.State == Dropped {
		return
	}
	if !s.Map && s.Geometry.Shards() < v.Geometry.Shards() {
		v.NarrowSegments += one
	}
	if !v.HasFormerGeometry(s) {
		return
	}
	v.FormerSegments += one
	if !s.Unsealed() {
		v.FormerBytes += one * s.Seal.StoredBytes()
	}
}

// Reshaping returns how many segments of a volume's family and data volumes have a former geometry, and their bytes.
func (v *View) Reshaping(of *Volume) (segments, bytes uint64) {
	if of.LeasedK == 0 {
		return 0, 0
	}
	all := v.t.DataVolumes(of.ID)
	for _, id := range v.records(of) {
		all = append(all, v.t.Volume(id))
	}
	for _, one := range all {
		if one != nil {
			segments, bytes = segments+one.FormerSegments, bytes+one.FormerBytes
		}
	}
	return segments, bytes
}

// Rename sets the name of a volume's family.
func (t *Tables) Rename(of *Volume, name string) {
	for _, id := range t.family(of) {
		v := t.Volume(id)
		v.Name = name
		t.PutVolume(v)
	}
}
