package mclock

import (
	"math"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// unpaced is the tag of a flow without a ceiling. It is not 0, because the core's time may be negative.
const unpaced = math.MinInt64

// SetCeiling slows each tenant of a class to so much work (see qos.Work) a second, to protect another class's
// latency; 0 ends that. Unlike a limit, a ceiling allows no burst and does not count reserved work. The
// store's own I/O and urgent rebuilds are exempt.
func (c *Core) SetCeiling(now time.Duration, class layout.Class, work int64) {
	c.classes[class].ceiling = work
	for _, f := range c.order {
		if f.key.Class != class || f.parent != nil {
			continue
		}
		if work == 0 {
			f.paced = unpaced
		}
		c.place(now, f)
	}
}

// ceilingOf returns the ceiling of a tenant's flow, or 0.
func (c *Core) ceilingOf(k Key) int64 {
	if k.Tenant == 0 || k.Tenant == layout.UrgentTenantID {
		return 0
	}
	return c.classes[k.Class].ceiling
}

// pace charges a request that is dispatched by weight to its flow's ceiling.
func (c *Core) pace(now time.Duration, f *flow, r *Request) {
	if ceiling := c.ceilingOf(f.key); ceiling > 0 && r.transfers() {
		f.paced = max(f.paced, now-slack) + perSecond(qos.Work(Rate{Bytes: int64(r.Bytes), Ops: r.ops()}), ceiling)
	}
}

// eligibleAt returns when the flow's limit and ceiling allow its next request.
func (f *flow) eligibleAt() time.Duration {
	if f.params.Limit.IsZero() {
		return f.paced
	}
	return max(f.paced, f.limit.at())
}

// WritesSlowed reports whether recent writes have waited for a ceiling, or for a limit while a class with a latency
// target was in use. Latency then matters more than their throughput.
func (c *Core) WritesSlowed(now time.Duration) bool { return now < c.slowedUntil }

func (c *Core) noteSlowed(now time.Duration, f *flow, r *Request) {
	if r.Write && now < f.heldUntil && (c.quick || c.ceilingOf(f.key) > 0) {
		c.slowedUntil = now + heldFor
	}
}
