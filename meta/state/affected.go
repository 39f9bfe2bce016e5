package state

import "slices"

// InHead lists the segments that a volume's current content may need: its own that are not
// retired, and those of what it began as, unless it has been flattened.
func (l LostSegments) InHead(vol *Volume) []*Segment {
	list := slices.DeleteFunc(slices.Clone(l.by[vol.ID]), func(s *Segment) bool { return s.Retired != 0 })
	if origin, ok := l.view.t.frozen.Get(vol.Origin); ok && vol.Flat == 0 && len(l.by) > 0 {
		list = append(list, l.inSnapshot(origin)...)
	}
	return list
}

// Snapshots names those of a volume's snapshots that need any of the segments.
func (l LostSegments) Snapshots(vol *Volume) (names []string) {
	for _, id := range l.view.t.snapshotsOf(vol.family()) {
		if f, _ := l.view.t.frozen.Get(id); !f.Removed && len(l.inSnapshot(f)) > 0 {
			names = append(names, f.Name)
		}
	}
	return names
}

// inSnapshot lists the segments that a snapshot needs, inherited ones included.
func (l LostSegments) inSnapshot(f *Frozen) (list []*Segment) {
	for ok := true; ok; {
		for _, s := range l.by[f.Volume] {
			if !s.Unsealed() && f.needs(s) || s.Unsealed() && s.Epoch <= f.Epoch {
				list = append(list, s)
			}
		}
		of := l.view.t.volume(f.Volume)
		if of.Flat != 0 && f.Root.Number >= of.Flat {
			break
		}
		f, ok = l.view.t.frozen.Get(of.Origin)
	}
	return list
}
