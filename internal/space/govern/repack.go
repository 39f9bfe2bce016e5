package govern

import (
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// steadyFor is how long a tier must have had the servers for a width before data is rewritten at that
// width. While a server is flapping, the copies would turn out narrow too.
const steadyFor = time.Minute

// healthySince says since when a tier has had at least i+1 healthy servers. It is zero while it has fewer.
type healthySince [layout.MaxShards]time.Time

// SawHealthy notes how many servers of a tier can take a shard, excluding those that placement avoids.
func (c *Core) SawHealthy(now time.Time, tier layout.Tier, servers int) {
	for i, since := range c.healthy[tier] {
		if i >= servers {
			c.healthy[tier][i] = time.Time{}
		} else if since.IsZero() {
			c.healthy[tier][i] = now
		}
	}
}

// Repacking returns the fields FullWidth and SmallShard of a volume's backpressure.Answer, given the cell's
// shard length.
func (c *Core) Repacking(now time.Time, all *Limits, length layout.ShardOffset) (fullWidth bool, smallShard layout.ShardOffset) {
	// Once data has outgrown some servers, a relocation at full width would take from their reserve.
	if all.Tightest().Level() >= backpressure.Short || all.List[0].outgrown {
		return false, 0
	}
	since := c.healthy[all.Volume.Tier][all.Volume.Geometry.Shards()-1]
	return !since.IsZero() && now.Sub(since) >= steadyFor, backpressure.SmallShard(min(length, all.Tier.longestShard()))
}
