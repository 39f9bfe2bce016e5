package govern

import (
	"math"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// Grant is what one allocation may take. Sizes are in bytes with parity.
type Grant struct {
	// Longest is the longest shard on the tier's devices. Data is the longest shard that the volume's room
	// allows for data and map pages. Least is the shortest shard for which a segment is worth allocating.
	Longest, Data, Least layout.ShardOffset
	// Bytes limits the new data segments. LimitedBy is the limit that determines Bytes, or nil if there is
	// none.
	Bytes     int64
	LimitedBy *Limit
	// Ahead limits the size of the volume's unsealed segments. Beyond it, the volume gets no spare segments
	// in advance.
	Ahead int64
	// AwaitsGarbage means that garbage collection or deletions are about to free enough space for a
	// segment. The writer then waits for a segment of full width, and does not get a narrow one (with fewer
	// data shards), which would add to the garbage.
	AwaitsGarbage bool
	// Ample means that the volume can afford a narrower segment to avoid a slow device.
	Ample bool

	width     width
	emergency bool  // data may use the emergency reserve
	index     bool  // the data is the index of a file system
	fullK     uint8 // the k that is possible once the servers that are down have returned
	// lastResort lets relocations go below backpressure.RebuildFloor. It is set only if the collector's
	// last answer showed no room, because only then does the collector choose victims that free as much as
	// their copies take (I3 of package backpressure).
	lastResort bool
}

// Grant returns what a volume may allocate now.
func (c *Core) Grant(now time.Time, all *Limits) Grant {
	v, tier := &all.Volume, &all.List[0]
	own, reported := c.Last(v.ID, v.Epoch)
	longest := all.Tier.longestShard()
	g := Grant{Longest: longest, Data: longest, Least: longest, Bytes: math.MaxInt64, Ahead: math.MaxInt64,
		width: widthOf(all), index: v.Index, lastResort: own.room == 0 && !tier.outgrown, fullK: DataShards(v.Geometry, all.Tier.Servers)}
	for i := range all.List {
		l := &all.List[i]
		free, mustCollect := l.Free, l.mustCollect(own.Reclaimable)
		if mustCollect {
			free = min(free, l.Room-l.Headroom/collectorShare)
		}
		if (l.binding && !v.Index || mustCollect) && free < g.Bytes {
			g.Bytes, g.LimitedBy = free, l
		}
		least := l.minShard(v.Geometry)
		g.Least = min(g.Least, least)
		g.Data = min(g.Data, max(backpressure.WholeBlocks(free/segmentShare/int64(v.Geometry.Shards())), least))
		g.Ahead = min(g.Ahead, 2*free/segmentShare) // an open segment and a spare
		if l.Level() == backpressure.Short {
			c.scope(l.Scope).shortAt = now
		}
	}
	// Only the leader limits a volume to the released part of the reserve, so the leader's statistics must
	// already show the devices full.
	g.emergency = v.Release != Unreleased && tier.Free < tier.reserve+tier.Headroom
	g.AwaitsGarbage = reported && tier.Free < tier.Headroom && tier.freesSegment(v.Geometry)
	g.Ample = all.Tightest().Level() == backpressure.Ample
	return g
}

// Attempt is one way to place a segment: with at least LeastK data shards, and leaving the Floor free on
// each device.
type Attempt struct {
	backpressure.Floor
	LeastK uint8
	// AnyServer also uses the servers that the writer would rather avoid, if that is necessary.
	AnyServer bool
	// Hopeful ignores the leader's free-space statistics, which may be a heartbeat old. The chunk servers
	// then refuse the shards that do not fit.
	Hopeful bool
}

// Attempts returns the ways to place a segment for a purpose, the most conservative first. availableK is
// the largest k that fits on the servers that are up and that the writer does not avoid.
func (g *Grant) Attempts(purpose layout.Purpose, availableK uint8) []Attempt {
	list := []Attempt{{Floor: backpressure.DataFloor, LeastK: availableK}}
	add := func(allowed bool, a Attempt) {
		if allowed {
			list = append(list, a)
		}
	}
	switch purpose {
	case layout.ForData:
		add(g.emergency, Attempt{Floor: backpressure.EmergencyFloor, LeastK: availableK})
		add(!g.AwaitsGarbage, Attempt{Floor: backpressure.DataFloor, LeastK: 1})
		add(g.index, Attempt{Floor: backpressure.IndexFloor, LeastK: availableK})
		add(g.index && !g.AwaitsGarbage, Attempt{Floor: backpressure.IndexFloor, LeastK: 1})
	case layout.ForUpkeep: // Relocated blocks stop at a higher floor, to leave room for their round's map pages.
		add(availableK < g.fullK, Attempt{Floor: backpressure.EmergencyFloor, LeastK: availableK})
		add(true, Attempt{Floor: backpressure.RebuildFloor, LeastK: g.fullK, AnyServer: true})
		add(g.lastResort, Attempt{Floor: backpressure.CollectorFloor, LeastK: g.fullK, AnyServer: true})
		add(true, Attempt{Floor: backpressure.EmergencyFloor, LeastK: 1})
	case layout.ForNeed:
		add(true, Attempt{Floor: backpressure.RebuildFloor, LeastK: availableK})
		add(true, Attempt{Floor: backpressure.LastFloor, LeastK: g.fullK, AnyServer: true})
		add(true, Attempt{Floor: backpressure.RebuildFloor, LeastK: 1})
		// With no server missing there is nothing to wait for, and a root may free space.
		add(availableK >= g.fullK, Attempt{Floor: backpressure.LastFloor, LeastK: 1, Hopeful: true})
	}
	return list
}

// Enforced returns the purpose for which the chunk servers create the shards that an attempt has
// placed with k data shards. They apply I1 of package backpressure even if the leader's statistics are wrong.
func (g *Grant) Enforced(purpose layout.Purpose, a Attempt, k uint8) layout.Purpose {
	if k < g.fullK {
		purpose = min(purpose, backpressure.RebuildFloor.Purpose)
	}
	return max(purpose, a.Purpose)
}

// Widened returns the shard length at which a segment of k data shards holds as much data as the writer
// requested in its volume's geometry.
func Widened(length layout.ShardOffset, g layout.Geometry, k uint8) layout.ShardOffset {
	rows := (int64(layout.Blocks(int64(length)))*int64(g.K) + int64(k) - 1) / int64(k)
	return layout.ShardOffset(min(rows*layout.BlockSize, layout.MaxShardLength))
}
