package mclock

import (
	"time"

	"strake/internal/qos"
)

// Hit counts work that the read cache has served without a dispatch slot. It changes no tag and
// no cost, because the device did nothing. It may count nothing if the number of flows is at its limit.
func (c *Core) Hit(now time.Duration, k Key, served qos.Rate) {
	const jobAndParent = 2
	if c.flows[k] == nil && len(c.order)+jobAndParent > c.opts.Flows {
		return
	}
	for f := c.flowOf(now, k); f != nil; f = f.parent {
		f.stat.hits, f.stat.hitAt = f.stat.hits.Plus(served), now
	}
}
