package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"strake/internal/layout"
)

// Counts are cell-wide figures.
type Counts struct {
	Servers, ServersUp                   int
	Volumes                              int // removed ones not counted
	Segments                             int // dropped ones not counted
	TotalBytes, UsedBytes, ReservedBytes uint64
	UnsealedWithoutWriter                int // segments
}

// Counts adds up the cell's figures, in the time of its servers, devices and
// unrecovered volumes.
func (v *View) Counts() Counts {
	c := Counts{Servers: v.t.servers.Len(), Volumes: v.t.names.Len(), Segments: v.t.segments.Len() - v.t.dropped}
	v.t.servers.Scan(func(_ layout.ServerID, s *Server) bool {
		if s.Up {
			c.ServersUp++
		}
		return true
	})
	v.t.devices.Scan(func(_ layout.DeviceID, d *Device) bool {
		if d.State != DeviceDead {
			c.TotalBytes += d.Total
			c.UsedBytes += d.Used
			c.ReservedBytes += d.Reserved
		}
		return true
	})
	v.t.orphaned.ascend(all, 0, func(id uint64) bool {
		vol, _ := v.t.volumes.Get(layout.VolumeID(id))
		c.UnsealedWithoutWriter += int(vol.Unsealed)
		return true
	})
	return c
}

// Health counts segments by the shards that they miss.
type Health struct {
	Degraded int // at least one shard missing
	AtRisk   int // no shard more may be lost; counted as degraded too
	Lost     int // more than m shards missing; counted as degraded too
}

// Health counts the segments that hold data by the shards they miss: those on
// servers that are not up by the predicate, on devices that are down or dead,
// and those marked lost. It takes the time of the segments on such devices.
func (v *View) Health(up func(layout.ServerID) bool) Health {
	var h Health
	for s, n := range v.degraded(up) { // sums only: the order does not matter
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

// degraded gives the segments that somebody needs and that miss shards, with how many,
// in no order. A clone, or a volume that was rolled back, needs those of a purged record.
func (v *View) degraded(up func(layout.ServerID) bool) iter.Seq2[*Segment, uint8] {
	missing := make(map[layout.SegmentID]uint8)
	v.t.devices.Scan(func(id layout.DeviceID, d *Device) bool {
		if d.State != DeviceDown && d.State != DeviceDead && up(d.Server) {
			return true
		}
		v.t.byDevice.ascend(uint64(id), 0, func(s uint64) bool { missing[layout.SegmentID(s)]++; return true })
		return true
	})
	v.t.lost.ascend(all, 0, func(id uint64) bool {
		s := v.t.segment(layout.SegmentID(id))
		for m := s.Lost; m != 0; m &= m - 1 {
			i, _ := m.Nth(0)
			if d, _ := v.t.devices.Get(s.Placements[i].Device); d.State != DeviceDown && d.State != DeviceDead && up(d.Server) {
				missing[s.ID]++
			}
		}
		return true
	})
	return func(yield func(*Segment, uint8) bool) {
		for id, n := range missing {
			if s := v.t.segment(id); v.Needed(s) && !yield(s, n) {
				return
			}
		}
	}
}

// LostSegments are those that Health counts as lost.
type LostSegments struct {
	view *View
	by   map[layout.VolumeID][]*Segment // by the record that wrote them, ascending
}

// Lost finds the segments that miss more than m shards, in the time of Health.
func (v *View) Lost(up func(layout.ServerID) bool) LostSegments {
	l := LostSegments{v, map[layout.VolumeID][]*Segment{}}
	for s, n := range v.degraded(up) {
		if n > s.Geometry.M {
			l.by[s.Volume] = append(l.by[s.Volume], s)
		}
	}
	for _, list := range l.by {
		slices.SortFunc(list, func(a, b *Segment) int { return cmp.Compare(a.ID, b.ID) })
	}
	return l
}

// All lists them.
func (l LostSegments) All() (list []*Segment) {
	for _, id := range slices.Sorted(maps.Keys(l.by)) {
		list = append(list, l.by[id]...)
	}
	return list
}

// Of lists those of a volume and its snapshots, and those of what it is a clone of.
func (l LostSegments) Of(vol *Volume) (list []*Segment) {
	if len(l.by) == 0 {
		return nil
	}
	t, own := l.view.t, l.view.records(vol)
	for _, id := range own {
		list = append(list, l.by[id]...)
	}
	for f, ok := t.frozen.Get(vol.Origin); ok; f, ok = t.frozen.Get(t.volume(f.Volume).Origin) {
		for _, s := range l.by[f.Volume] {
			if !slices.Contains(own, s.Volume) && f.needs(s) {
				list = append(list, s)
			}
		}
	}
	return list
}

// Volumes lists the volumes that have any, removed ones too.
func (l LostSegments) Volumes() (list []Volume) {
	l.view.t.volumes.Scan(func(_ layout.VolumeID, v *Volume) bool {
		if !v.Purged && len(l.Of(v)) > 0 {
			list = append(list, *v)
		}
		return true
	})
	return list
}
