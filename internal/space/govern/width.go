package govern

import (
	"math"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// MaxWidth is the maximum number of segments that a writer may spread its large writes over.
const MaxWidth = 16

// width holds the limits on a writer's open segments (I5 of package backpressure).
type width struct {
	devices int   // number of the tier's devices that are up
	bytes   int64 // space that the segments beyond the first may take
}

func widthOf(all *Limits) width {
	w := width{devices: len(all.Tier.Cell.Devices), bytes: math.MaxInt64}
	for i := range all.List {
		l := &all.List[i]
		w.bytes = min(w.bytes, backpressure.AmpleRoom(l.Free, l.Headroom)/segmentShare)
	}
	return w
}

// Width returns how many segments with the given shard length the volume's writer may keep open for its
// large writes. If the tier has too few devices for two disjoint segments, a second open segment would gain
// too little.
func (g *Grant) Width(geometry layout.Geometry, length layout.ShardOffset) int {
	if g.width.devices < 2*geometry.Shards() || g.index {
		return 1
	}
	segment := int64(min(length, g.Data)) * int64(geometry.Shards())
	return int(min(1+g.width.bytes/segment, int64(g.width.devices), MaxWidth))
}
