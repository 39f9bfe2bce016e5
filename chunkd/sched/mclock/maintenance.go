package mclock

import "time"

const (
	// A piece's latency counts as contention above the higher of two thresholds. One is a low percentile of
	// the latency for its size (latency.best), plus contendedAfter times the latency target. The other is
	// jitter times its unloaded latency, which allows for the device's own variation. Pacing cannot reduce
	// that.
	contendedAfter = 2
	jitter         = 3
	// 1/contendedShare of the time may be contended, in bursts of up to contendedBurst.
	contendedShare = 25
	contendedBurst = 10 * time.Millisecond
	// When the leaky bucket below exceeds contendedBurst by maxContended, maintenance is throttled to
	// minMaintenanceRate bytes a second, or to its reservation if that is higher.
	maxContended       = 20 * time.Millisecond
	minMaintenanceRate = 4 << 20
	// maxMaintenanceDelay bounds one wait, so that no request times out, however many are waiting.
	maxMaintenanceDelay = 50 * time.Millisecond
)

// contention is a leaky bucket of the time in which the device, the CPUs or a bus were too busy to meet a
// latency target. Reordering or a lower queue depth cannot help then, because even one piece in flight is
// too much. Contention is measured on maintenance I/O, which gives many comparable samples, whereas the
// foreground requests that suffer give only a few.
type contention struct {
	level time.Duration // the level at time at; at most contendedBurst+maxContended
	at    time.Duration
	next  time.Duration // when maintenance may continue
}

func (c *contention) levelAt(now time.Duration) time.Duration {
	return max(0, c.level-(now-c.at)/contendedShare)
}

// add counts the interval of length d that ends now. Intervals of concurrent pieces that overlap count once.
func (c *contention) add(now, d time.Duration) {
	c.level, c.at = min(c.levelAt(now)+min(d, now-c.at), contendedBurst+maxContended), now
}

// recordMaintenance records a finished piece of maintenance. Contention is measured from its dispatch, to include
// the wait for a CPU.
func (c *Core) recordMaintenance(now time.Duration, r *Request, took time.Duration) {
	lat := c.uncached(kindOf(r.Write), r.Bytes)
	if !r.Write {
		lat.observe(took)
	}
	threshold := max(lat.best+contendedAfter*c.target, jitter*c.latency(r).unloaded)
	if over := now - r.dispatched - threshold; c.hasTarget && over > 0 {
		c.contention.add(now, over)
	}
}

// uncached returns the latency statistics of pieces that are known to have reached the device.
func (c *Core) uncached(kind, n int) *latency {
	if kind == kindOf(true) {
		return &c.latencies[kind][sizeOf(n)]
	}
	return &c.direct[sizeOf(n)]
}

// Rest accounts for n bytes of a flow's maintenance, and returns how long to wait before enqueuing them. That
// is 0 while no class with a latency target is in use.
func (c *Core) Rest(now time.Duration, k Key, n int) time.Duration {
	if !c.hasTarget {
		return 0
	}
	cr := &c.contention
	rest := min(max(0, cr.next-now), maxMaintenanceDelay)
	atFloor := time.Duration(n) * time.Second / time.Duration(max(minMaintenanceRate, c.ParamsOf(k.tenantKey()).Reservation.Bytes))
	cr.next = now + rest + atFloor*max(0, cr.levelAt(now)-contendedBurst)/maxContended
	return rest
}
