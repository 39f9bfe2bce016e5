package space

import (
	"math"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// Grant is what one allocation may take. Sizes are in bytes with parity.
type Grant struct {
	// Longest is the longest shard on the tier's devices. Data is the longest that the volume's
	// room allows for data and map pages, and Least the shortest that is worth a segment.
	Longest, Data, Least layout.ShardOffset
	// Bytes limits the new data segments. Refusal makes the error if the first does not fit.
	Bytes   int64
	Refusal func() error
	// Ahead limits the volume's unsealed segments, beyond which it gets none before it needs them.
	Ahead int64
	// Narrowed, if not nil, is the error for a segment that a lack of space would narrow. The
	// writer can wait for a full-width one, and a narrow one would add to the garbage.
	Narrowed  error
	Emergency bool // data may use the emergency reserve
}

// Grant returns what a volume may allocate now.
func (g *Governor) Grant(view *state.View, v *state.Volume) Grant {
	g.mu.Lock()
	defer g.mu.Unlock()
	limits, own := g.limits(view, v), g.reports[v.ID]
	tier := &limits[0]
	out := Grant{Bytes: math.MaxInt64, Ahead: math.MaxInt64, Emergency: g.released(view, v, tier.reserve) > 0,
		Longest: wholeBlocks(max(tier.pool.total/max(tier.pool.devices, 1)/deviceShare, layout.MaxUnit))}
	out.Data, out.Least = out.Longest, out.Longest
	for _, l := range limits {
		free, pays := l.free, own.reclaimable > 0 && l.pays(own.reclaimable)
		if pays {
			free = min(free, l.room-l.headroom/payerShare)
		}
		if (l.binding || pays) && free < out.Bytes {
			out.Bytes, out.Refusal = free, func() error { return g.refusal(view, l) }
		}
		out.Least = min(out.Least, l.leastShard(v.Geometry))
		out.Data = min(out.Data, max(wholeBlocks(free/segmentShare/int64(v.Geometry.Shards())), l.leastShard(v.Geometry)))
		out.Ahead = min(out.Ahead, 2*free/segmentShare)
		if l.tight() {
			g.shortAt[l.scope] = g.store.Runtime.Now()
		}
	}
	if own.current(v) && tier.free < tier.headroom && tier.pool.reclaimable+tier.pool.coming >= tier.leastSegment(v.Geometry) {
		out.Narrowed = errWaitForGarbage()
	}
	return out
}

// earlyHeadrooms is the room, in headrooms, below which each allocation wakes the volume's collector.
const earlyHeadrooms = 3

// Allocated accounts for segments whose shards were just created, until heartbeats do. forWrites
// means that the application can write to one of them.
func (g *Governor) Allocated(view *state.View, segments []state.Segment, forWrites bool) {
	for i := range segments {
		for _, p := range segments[i].Placements {
			g.alive.Charge(p.Device, uint64(segments[i].ShardLength))
		}
	}
	if len(segments) == 0 || segments[0].Map {
		return
	}
	v, _ := view.Volume(segments[0].Volume)
	g.mu.Lock()
	if r, ok := g.reports[v.ID]; ok && forWrites {
		r.fullSince = time.Time{}
		g.reports[v.ID] = r
	}
	l := tightest(g.limits(view, &v))
	g.mu.Unlock()
	if l.room < earlyHeadrooms*l.headroom {
		g.wake(&v)
	}
}

// Deleted accounts for a segment whose shards were just deleted, until heartbeats do.
func (g *Governor) Deleted(s *state.Segment) {
	if s.State == state.Dropped { // its shards may have been short, or never created
		return
	}
	for _, p := range s.Placements {
		g.alive.Free(p.Device, uint64(charged(s))/uint64(len(s.Placements)))
	}
}

// Finalized is Deleted for the unused end of a segment.
func (g *Governor) Finalized(s *state.Segment) {
	for i, shard := range s.Seal.Shards {
		g.alive.Free(s.Placements[i].Device, uint64(s.ShardLength-shard.Length))
	}
}
