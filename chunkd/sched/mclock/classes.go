package mclock

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// SetClass sets the parameters of every flow of a class, except for flows that SetFlow has overridden. The new
// parameters apply at once, also to queued requests.
func (c *Core) SetClass(now time.Duration, cl layout.Class, p qos.Params) error {
	if err := p.Check(); err != nil {
		return errs.Wrap(err, "set class")
	}
	c.classes[cl].params = orDefaults(p)
	for _, f := range c.order {
		if f.key.Class == cl {
			c.applyParams(now, f, c.ParamsOf(f.key))
		}
	}
	c.retarget(now)
	return nil
}

// SetFlow overrides the parameters of one tenant's work in a class, for example with a reservation. p.Target is
// ignored, because targets belong to classes. For a job, only the reservation is used.
func (c *Core) SetFlow(now time.Duration, k Key, p qos.Params) error {
	if err := p.Check(); err != nil {
		return errs.Wrap(err, "set class")
	}
	if _, known := c.overrides[k]; !known && len(c.overrides) >= c.opts.Flows {
		return errs.New(errs.Overloaded, "set class", "%d tenants and classes have parameters of their own", len(c.overrides)).
			WithHint("end reservations that are not used")
	}
	c.overrides[k] = orDefaults(p)
	if f := c.flows[k]; f != nil {
		c.applyParams(now, f, c.overrides[k])
	}
	return nil
}

// ResetFlow removes a flow's override, so that it uses its class's parameters again.
func (c *Core) ResetFlow(now time.Duration, k Key) {
	delete(c.overrides, k)
	if f := c.flows[k]; f != nil {
		c.applyParams(now, f, c.ParamsOf(k))
	}
}

// ParamsOf returns the parameters that a flow has, or would have if it existed.
func (c *Core) ParamsOf(k Key) qos.Params {
	if p, ok := c.overrides[k]; ok {
		return p
	}
	if k.Job != 0 {
		return orDefaults(qos.Params{})
	}
	return c.classes[k.Class].params
}

// applyParams changes a flow's parameters, and rescales its tags (see doc.go) so that it stays as far ahead
// of or behind its rates as it was. A device's share of a cell-wide rate changes every second, and
// resetting the tags would let an extra piece through each time.
func (c *Core) applyParams(now time.Duration, f *flow, p qos.Params) {
	if f.params == p {
		c.place(now, f) // the class's target may have changed
		return
	}
	at := now - c.reserveLag
	f.reserve.raise(at)
	f.limit.raise(now - burst)
	f.reserve, f.limit = f.reserve.rescaled(at, f.params.Reservation, p.Reservation), f.limit.rescaled(now, f.params.Limit, p.Limit)
	f.params = p
	f.p = max(f.p, c.virtual)
	if p := c.virtual + int64(maxDebt)*weightScale/int64(p.Weight); f.p > p {
		f.p = p
	}
	c.place(now, f)
}

// maxDebt bounds the debt that a flow keeps when its parameters change. The debt is the device time that the flow
// received beyond its share.
const maxDebt = 10 * time.Millisecond

// flowOf finds or creates a flow. It returns nil if there are too many flows.
func (c *Core) flowOf(now time.Duration, k Key) *flow {
	switch f := c.flows[k]; {
	case f != nil:
		return f
	case k.Job != 0:
		return c.newJob(now, k)
	}
	return c.newFlow(now, k)
}

// newFlow creates a flow. At the maximum number of flows, it first evicts the idle flows that have no state
// worth keeping. It returns nil if that frees no room.
func (c *Core) newFlow(now time.Duration, k Key) *flow {
	if len(c.order) >= c.opts.Flows {
		c.evictIdle(now)
	}
	if len(c.order) >= c.opts.Flows {
		c.stat.refused++
		return nil
	}
	f := &flow{key: k, params: c.ParamsOf(k), limit: tag{now, now}, paced: unpaced, idleSince: now - slack - 1, throttledFrom: -1, jobs: heap{which: bySiblingTag}}
	c.flows[k] = f
	c.order = append(c.order, f)
	return f
}

// evictIdle drops all evictable flows.
func (c *Core) evictIdle(now time.Duration) {
	c.drop(func(f *flow) bool { return f.evictable(now, c.reserveLag) })
}

// retarget finds the smallest latency target in use, and the longest quantum that takes at most half of it.
// Without a target, quanta have their maximum size.
func (c *Core) retarget(now time.Duration) {
	c.target, c.hasTarget, c.retargetedAt = bulkTarget, false, now
	for i := range c.classes {
		if cl := &c.classes[i]; cl.used && cl.params.Target > 0 && now-cl.lastUsed <= inUse {
			c.target, c.hasTarget = min(c.target, cl.params.Target), true
		}
	}
	for kind := range c.quanta {
		n := MaxQuantum
		for c.hasTarget && n > MinQuantum && c.tooLong(kind, n) && !c.splitIsUseless(kind, n) {
			n /= 2
		}
		c.quanta[kind] = n
	}
	if !c.hasTarget {
		c.quanta[kindOf(true)] = MaxWrite
	}
}

// tooLong reports whether a quantum of n bytes would miss the target. Costs are measured only under
// saturation, which a few callers with long pieces never reach, so it checks observed latencies too.
func (c *Core) tooLong(kind, n int) bool {
	l := &c.latencies[kind][sizeOf(n)]
	target := c.pieceTarget(n)
	return c.costs.of(kind == 1, n) > target/2 || max(l.unloaded, l.best) > target || c.untried(kind, n)
}

// Every piece costs a wake-up, whatever its size. Below cheapQuantum the wake-up takes more CPU time than
// moving the bytes, so a piece that small is split only if it misses the target by a wide margin.
const (
	cheapQuantum     = 128 << 10
	smallPieceMargin = 16
)

// pieceTarget is how long a piece of n bytes may take before it is split.
func (c *Core) pieceTarget(n int) time.Duration {
	if n <= cheapQuantum {
		return smallPieceMargin * c.target
	}
	return c.target
}

// untried reports whether no piece of n bytes has been measured, and the longest measured piece would miss the
// target if scaled to n. Quanta grow step by step, because a burst of long ones would block a slow device.
func (c *Core) untried(kind, n int) bool {
	for size := sizeOf(n); size >= 0; size-- {
		if l := &c.latencies[kind][size]; l.seen > 0 {
			return size < sizeOf(n) && l.best<<(sizeOf(n)-size) > c.pieceTarget(n)
		}
	}
	return false
}

// retrySizeAfter is how long a size that proved slow is not tried again.
const retrySizeAfter = time.Second

// retryLargerSize discards old measurements of pieces twice as long as the finished one, if the current
// size's latency suggests that they would meet the target. Otherwise one stall would rule that size out for
// ever.
func (c *Core) retryLargerSize(now time.Duration, r *Request, lat *latency) {
	lat.at = now
	kind := kindOf(r.Write)
	if r.Bytes != c.quanta[kind] || r.Bytes >= MaxQuantum || 2*max(lat.unloaded, lat.best) > c.pieceTarget(2*r.Bytes) {
		return
	}
	if longer := &c.latencies[kind][sizeOf(2*r.Bytes)]; now-longer.at >= retrySizeAfter {
		*longer = latency{}
	}
}

// splitIsUseless reports whether the latency of an n-byte quantum is mostly fixed cost, so that splitting
// it would not help. That is the case if some piece size of n bytes or more has a throughput at which n
// bytes take at most half of the target. A size's measurement is ignored as stale if a smaller size has
// measured slower. Among reads, only those of maintenance count, since others may have hit a cache.
func (c *Core) splitIsUseless(kind, n int) bool {
	var shorter time.Duration
	for long := n; long <= MaxWrite; long *= 2 {
		l := c.uncached(kind, long)
		if l.best > shorter && l.best/time.Duration(long/n) <= c.target/2 {
			return true
		}
		if l.seen == warmupRequests {
			shorter = max(shorter, l.best)
		}
	}
	return false
}

// Quantum returns the current maximum size of a piece of work, in bytes.
func (c *Core) Quantum(write bool) int { return c.quanta[kindOf(write)] }

// QuantumOf is Quantum for the reads of one class. If the class has a latency target, reads of up to
// maxUnsplitRead bytes are not split, because other requests would be dispatched between the pieces.
func (c *Core) QuantumOf(class layout.Class) int {
	if c.classes[class].params.Target > 0 {
		return max(c.Quantum(false), maxUnsplitRead)
	}
	return c.Quantum(false)
}

const maxUnsplitRead = 64 << 10

// Quick reports whether a class with a latency target is in use.
func (c *Core) Quick() bool { return c.hasTarget }
