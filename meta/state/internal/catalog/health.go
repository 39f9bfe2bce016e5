package catalog

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"strake/internal/layout"
)

// Counts are cell-wide counters.
type Counts struct {
	Servers, ServersUp                   int
	Volumes                              int // removed ones not counted
	Segments                             int // dropped ones not counted
	TotalBytes, UsedBytes, ReservedBytes uint64
	UnsealedWithoutWriter                int // segments
}

// Counts sums the cell's counters. Its cost is linear in the servers, devices and unrecovered volumes.
func (v *View) Counts() Counts {
	c := Counts{Servers: v.t.Servers.Len(), Volumes: v.t.Names.Len(), Segments: v.t.Segments.Len() - v.t.dropped}
	v.t.Servers.Scan(func(_ layout.ServerID, s *Server) bool {
		if s.Up {
			c.ServersUp++
		}
		return true
	})
	v.t.Devices.Scan(func(_ layout.DeviceID, d *Device) bool {
		if d.State != DeviceDead {
			c.TotalBytes += d.Total
			c.UsedBytes += d.Used
			c.ReservedBytes += d.Reserved
		}
		return true
	})
	v.t.orphaned.Ascend(all, 0, func(id uint64) bool {
		vol, _ := v.t.Volumes.Get(layout.VolumeID(id))
		c.UnsealedWithoutWriter += int(vol.Unsealed)
		return true
	})
	return c
}

// Health counts segments by their number of missing shards.
type Health struct {
	Degraded int // at least one shard missing
	AtRisk   int // exactly m shards missing; counted as degraded too
	Lost     int // more than m shards missing; counted as degraded too
}

// Health counts the needed segments that have missing shards. A shard is missing if up returns false for its
// server, if its device is down or dead, or if it is marked lost. The cost is linear in the devices and the
// affected segments.
func (v *View) Health(up func(layout.ServerID) bool) Health {
	var h Health
	for s, n := range v.degraded(up, 1) { // sums only: the order does not matter
		h.Degraded++
		switch m := s.Geometry.M; {
		case n == m:
			h.AtRisk++
		case n > m:
			h.Lost++
		}
	}
	return h
}

// degraded yields, in no order, each needed segment with least or more missing shards, and their count. It
// includes segments of purged records that a clone or a rolled-back volume needs.
func (v *View) degraded(up func(layout.ServerID) bool, least uint8) iter.Seq2[*Segment, uint8] {
	missing := make(map[layout.SegmentID]uint8)
	v.t.Devices.Scan(func(id layout.DeviceID, d *Device) bool {
		if d.State != DeviceDown && d.State != DeviceDead && up(d.Server) {
			return true
		}
		v.t.byDevice.Ascend(uint64(id), 0, func(s uint64) bool { missing[layout.SegmentID(s)]++; return true })
		return true
	})
	v.t.lost.Ascend(all, 0, func(id uint64) bool {
		s := v.t.Segment(layout.SegmentID(id))
		for m := s.Lost; m != 0; m &= m - 1 {
			i, _ := m.Nth(0)
			if d, _ := v.t.Devices.Get(s.Placements[i].Device); d.State != DeviceDown && d.State != DeviceDead && up(d.Server) {
				missing[s.ID]++
			}
		}
		return true
	})
	return func(yield func(*Segment, uint8) bool) {
		for id, n := range missing {
			if n < least {
				continue
			}
			if s := v.t.Segment(id); v.inUse(s) && !yield(s, n) {
				return
			}
		}
	}
}

// LostSegments is a set of segments, such as those that Health counts as lost.
type LostSegments struct {
	view *View
	by   map[layout.VolumeID][]*Segment // by the record that wrote them, ascending
}

// Lost returns the segments with more than m missing shards. It costs the same as Health.
func (v *View) Lost(up func(layout.ServerID) bool) LostSegments {
	_, _, lost := v.classify(v.degraded(up, 2)) // m is at least 1
	return lost
}

// Damage returns the segments that miss fewer than m shards, exactly m, and more. It costs the same as Health.
func (v *View) Damage(up func(layout.ServerID) bool) (degraded, atRisk, lost LostSegments) {
	return v.classify(v.degraded(up, 1))
}

func (v *View) classify(missing iter.Seq2[*Segment, uint8]) (degraded, atRisk, lost LostSegments) {
	sets := [3]map[layout.VolumeID][]*Segment{{}, {}, {}}
	for s, n := range missing {
		by := sets[1+cmp.Compare(n, s.Geometry.M)]
		by[s.Volume] = append(by[s.Volume], s)
	}
	for _, by := range sets {
		for _, list := range by {
			slices.SortFunc(list, func(a, b *Segment) int { return cmp.Compare(a.ID, b.ID) })
		}
	}
	return LostSegments{v, sets[0]}, LostSegments{v, sets[1]}, LostSegments{v, sets[2]}
}

// All lists the segments by volume and ID.
func (l LostSegments) All() (list []*Segment) {
	for _, id := range slices.Sorted(maps.Keys(l.by)) {
		list = append(list, l.by[id]...)
	}
	return list
}

// Of lists the segments that belong to a volume or its snapshots, or that it inherits as a clone.
func (l LostSegments) Of(vol *Volume) (list []*Segment) {
	if len(l.by) == 0 {
		return nil
	}
	t, own := l.view.t, l.view.records(vol)
	for _, id := range own {
		list = append(list, l.by[id]...)
	}
	for f, ok := t.Snapshots.Get(vol.Origin); ok; f, ok = t.Snapshots.Get(t.Volume(f.Volume).Origin) {
		for _, s := range l.by[f.Volume] {
			if !slices.Contains(own, s.Volume) && f.Needs(s) {
				list = append(list, s)
			}
		}
	}
	return list
}

// Volumes lists the affected volumes, including removed ones.
func (l LostSegments) Volumes() (list []Volume) {
	l.view.t.Volumes.Scan(func(_ layout.VolumeID, v *Volume) bool {
		if !v.Purged && len(l.Of(v)) > 0 {
			list = append(list, *v)
		}
		return true
	})
	return list
}

// InHead lists the segments that a volume's current contents may need: its own that are not retired and,
// unless it has been flattened, those of its origin.
func (l LostSegments) InHead(vol *Volume) []*Segment {
	list := slices.DeleteFunc(slices.Clone(l.by[vol.ID]), func(s *Segment) bool { return s.Retired != 0 })
	if origin, ok := l.view.t.Snapshots.Get(vol.Origin); ok && vol.Flat == 0 && len(l.by) > 0 {
		list = append(list, l.inSnapshot(origin)...)
	}
	return list
}

// Snapshots names those of a volume's snapshots that need any of the segments.
func (l LostSegments) Snapshots(vol *Volume) (names []string) {
	for _, id := range l.view.t.SnapshotsOf(vol.FamilyID()) {
		if f, _ := l.view.t.Snapshots.Get(id); !f.Removed && len(l.inSnapshot(f)) > 0 {
			names = append(names, f.Name)
		}
	}
	return names
}

// inSnapshot lists the segments that a snapshot needs, inherited ones included.
func (l LostSegments) inSnapshot(f *Frozen) (list []*Segment) {
	for ok := true; ok; {
		for _, s := range l.by[f.Volume] {
			if !s.Unsealed() && f.Needs(s) || s.Unsealed() && s.Epoch <= f.Epoch {
				list = append(list, s)
			}
		}
		of := l.view.t.Volume(f.Volume)
		if of.Flat != 0 && f.Root.Number >= of.Flat {
			break
		}
		f, ok = l.view.t.Snapshots.Get(of.Origin)
	}
	return list
}

// LostWithAHost finds the segments that have more than m shards on one host, and the
// hosts concerned. hostOf numbers the devices' hosts. It reads every segment.
func (v *View) LostWithAHost(hostOf map[layout.DeviceID]int) (segments LostSegments, hosts map[int]bool) {
	segments, hosts = LostSegments{v, map[layout.VolumeID][]*Segment{}}, map[int]bool{}
	shards := map[int]uint8{}
	v.t.Segments.Scan(func(id layout.SegmentID, _ string) bool {
		s := v.t.Segment(id)
		clear(shards)
		exposed := false
		for _, p := range s.Placements {
			host, ok := hostOf[p.Device]
			if !ok {
				continue
			}
			shards[host]++
			if shards[host] > s.Geometry.M && v.Needed(s) {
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

// BadParity returns the needed segments that have wrong parity. It scans all volumes.
func (v *View) BadParity() LostSegments {
	l := LostSegments{v, map[layout.VolumeID][]*Segment{}}
	v.t.Volumes.Scan(func(id layout.VolumeID, vol *Volume) bool {
		for _, bad := range slices.Sorted(slices.Values(vol.BadParity)) {
			if s := v.t.Segment(bad); s != nil && s.Volume == id && v.Needed(s) {
				l.by[id] = append(l.by[id], s)
			}
		}
		return true
	})
	return l
}
