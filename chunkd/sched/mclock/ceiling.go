package mclock

import (
	"cmp"
	"math"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// unpaced is the value of flow.paced for a flow without a ceiling. It is not 0, because the core's time may
// be negative.
const unpaced = math.MinInt64

// A drive acknowledges writes from its buffer, and the reads that follow wait while it programs them. Ordering cannot prevent
// that, so slowed writes are spread evenly. A piece holds at most the bytes that the ceiling allows in
// writeSpacing, and a flow that falls behind may catch up by at most writeSlack.
const (
	writeSpacing = 2 * time.Millisecond
	writeSlack   = time.Millisecond
	// minSlowedWrite is the smallest piece of a slowed write, in bytes.
	minSlowedWrite = 32 << 10
)

// SetCeiling throttles each tenant of a class to the given work (see qos.Work) per second, to protect
// another class's latency. A value of 0 removes the ceiling. Unlike a limit, a ceiling allows no burst and
// does not count reserved work. The store's own I/O and urgent rebuilds are exempt.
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

// SetWriteCeiling gives the writes of a class a lower ceiling than the one from SetCeiling. A value of 0
// removes the write ceiling.
func (c *Core) SetWriteCeiling(class layout.Class, work int64) { c.classes[class].writeCeiling = work }

// writeCeilingOf returns the ceiling of a tenant's writes, or 0.
func (c *Core) writeCeilingOf(k Key) int64 {
	ceiling := c.ceilingOf(k)
	return min(ceiling, cmp.Or(c.classes[k.Class].writeCeiling, ceiling))
}

// WriteQuantumOf is Quantum for the writes of one flow. It is shorter under a low ceiling, unless a
// reservation lets the flow exceed the ceiling.
func (c *Core) WriteQuantumOf(k Key) int {
	n, ceiling := c.Quantum(true), c.writeCeilingOf(k)
	if ceiling == 0 || !c.ParamsOf(k).Reservation.IsZero() || !c.ParamsOf(k.tenantKey()).Reservation.IsZero() {
		return n
	}
	for n > minSlowedWrite && perSecond(int64(n), ceiling) > writeSpacing {
		n /= 2
	}
	return n
}

// pace charges a request that is dispatched by weight to its flow's ceiling.
func (c *Core) pace(now time.Duration, f *flow, r *Request) {
	ceiling, lag := c.ceilingOf(f.key), slack
	if r.Write {
		ceiling, lag = c.writeCeilingOf(f.key), writeSlack
	}
	if ceiling > 0 && r.transfers() {
		f.paced = max(f.paced, now-lag) + perSecond(qos.Work(qos.Rate{Bytes: int64(r.Bytes), Ops: r.ops()}), ceiling)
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
	if r.Write && now < f.throttledUntil && (c.hasTarget || c.ceilingOf(f.key) > 0) {
		c.slowedUntil = now + throttledFor
	}
}
