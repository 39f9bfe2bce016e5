package mclock

import "time"

const (
	// A piece's time counts as crowded once it exceeds that of fast pieces of its size by crowdedAfter latency
	// targets. Up to jitter times its unloaded latency is the device's own variation, which pacing cannot reduce.
	crowdedAfter = 2
	jitter       = 3
	// 1/crowdedShare of the time may be crowded, and crowdedBurst at once.
	crowdedShare = 25
	crowdedBurst = 10 * time.Millisecond
	// At crowdedMost beyond that, maintenance is down to minMaintenanceRate bytes a second, or its reservation.
	crowdedMost        = 20 * time.Millisecond
	minMaintenanceRate = 4 << 20
	// maxRest bounds one wait, so that no request runs out of time however many there are.
	maxRest = 50 * time.Millisecond
)

// crowding is a leaky bucket of the time in which the device, the CPUs or a bus were too busy to meet a
// latency target. Ordering and width cannot help then, because one piece at a time is already too much. It is
// measured on maintenance I/O, which gives many similar samples where the affected requests give few.
type crowding struct {
	level time.Duration // as of at; at most crowdedBurst+crowdedMost
	at    time.Duration
	next  time.Duration // when maintenance may continue
}

func (c *crowding) levelAt(now time.Duration) time.Duration {
	return max(0, c.level-(now-c.at)/crowdedShare)
}

// add counts the last d before now; what pieces beside each other felt counts once.
func (c *crowding) add(now, d time.Duration) {
	c.level, c.at = min(c.levelAt(now)+min(d, now-c.at), crowdedBurst+crowdedMost), now
}

// recordMaintenance records a finished piece of maintenance. Crowding counts from its dispatch, to include the
// wait for a CPU.
func (c *Core) recordMaintenance(now time.Duration, r *Request, took time.Duration) {
	lat := c.uncached(kindOf(r.Write), r.Bytes)
	if !r.Write {
		lat.observe(took)
	}
	usual := max(lat.best+crowdedAfter*c.target, jitter*c.latency(r).alone)
	if over := now - r.dispatched - usual; c.quick && over > 0 {
		c.crowding.add(now, over)
	}
}

// uncached is what is known of pieces that surely reached the device.
func (c *Core) uncached(kind, n int) *latency {
	if kind == kindOf(true) {
		return &c.latencies[kind][sizeOf(n)]
	}
	return &c.direct[sizeOf(n)]
}

// Rest accounts for n bytes of a flow's maintenance, and returns how long to wait before enqueuing them. That
// is 0 while no class with a latency target is in use.
func (c *Core) Rest(now time.Duration, k Key, n int) time.Duration {
	if !c.quick {
		return 0
	}
	cr := &c.crowding
	rest := min(max(0, cr.next-now), maxRest)
	atFloor := time.Duration(n) * time.Second / time.Duration(max(minMaintenanceRate, c.ParamsOf(k.tenantKey()).Reservation.Bytes))
	cr.next = now + rest + atFloor*max(0, cr.levelAt(now)-crowdedBurst)/crowdedMost
	return rest
}
