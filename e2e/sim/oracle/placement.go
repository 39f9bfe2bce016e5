package oracle

import (
	"strake/internal/layout"
	"strake/meta/state"
)

func (o *Oracle) checkPlaced(v *state.View, id layout.SegmentID) {
	g, _ := v.Segment(id)
	vol, _ := v.Volume(g.Volume)
	// A change of the geometry can race with an allocation, whose segment must then be due for rewriting.
	if (g.Geometry.M != vol.Geometry.M || g.Geometry.K > vol.Geometry.K) && !vol.HasFormerGeometry(&g) {
		o.Fail("placement: segment %d has geometry %v in a volume of %v", id, g.Geometry, vol.Geometry)
	}
	if g.Geometry.K < vol.Geometry.K {
		o.Rare("k narrowed")
	}
	seen := map[layout.ServerID]bool{}
	for _, p := range g.Placements {
		d, _ := v.Device(p.Device)
		if seen[d.Server] {
			o.Fail("placement: segment %d has two shards on server %d", id, d.Server)
		}
		seen[d.Server] = true
	}
}

// CheckOrphan checks that a segment is fully redundant, by the leader's own state, when the
// leader declares one of its shards an orphan.
func (o *Oracle) CheckOrphan(v *state.View, key layout.ShardKey) {
	g, ok := v.Segment(key.Segment)
	if !ok || !v.Needed(&g) {
		return
	}
	if g.State != state.Finalized || g.Lost != 0 {
		o.Fail("redundancy: shard %v of a segment that is %v and misses shards %b is given up", key, g.State, g.Lost)
	}
	for i, p := range g.Placements {
		if d, _ := v.Device(p.Device); d.State == state.DeviceDead || d.State == state.DeviceDown {
			o.Fail("redundancy: shard %v is given up while shard %d of its segment is on device %d, which is %v", key, i, d.ID, d.State)
		}
	}
}

// SealedByWriter reports whether a data segment was sealed by its own writer.
func (o *Oracle) SealedByWriter(id layout.SegmentID) bool {
	was := o.sealed[id]
	return was != nil && was.live && !was.isMap
}
