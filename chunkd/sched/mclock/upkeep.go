package mclock

import "time"

const (
	// crowdedAfter is by how many latency targets a piece must be slower than the quicker
	// ones of its size for the rest of its time to count as crowded. Up to jitter times what
	// it takes alone is the device's own doing, which no rest would lessen.
	crowdedAfter = 2
	jitter       = 3
	// crowdedShare: one part of so many of all time may be crowded, and crowdedBurst at once.
	crowdedShare = 25
	crowdedBurst = 10 * time.Millisecond
	// crowdedMost is so much beyond that at which upkeep is down to its floor, leastUpkeep
	// bytes a second or what its flow has reserved.
	crowdedMost = 20 * time.Millisecond
	leastUpkeep = 4 << 20
	// maxRest bounds one wait, so that no request runs out of time however many there are.
	maxRest = 50 * time.Millisecond
)

// crowding is a leaky bucket of the time in which the device, or what it shares with
// others (processors, a bus), was too crowded to meet a latency target. Order and width
// can't help there: even one piece at a time is too many. It is told from the pieces of
// upkeep, which are many and alike, where the requests that suffer may be few.
type crowding struct {
	level time.Duration // as of at; at most crowdedBurst+crowdedMost
	at    time.Duration
	next  time.Duration // when upkeep may go on
}

func (c *crowding) levelAt(now time.Duration) time.Duration {
	return max(0, c.level-(now-c.at)/crowdedShare)
}

// add counts the last d before now; what pieces beside each other felt counts once.
func (c *crowding) add(now, d time.Duration) {
	c.level, c.at = min(c.levelAt(now)+min(d, now-c.at), crowdedBurst+crowdedMost), now
}

// upkept takes in a piece of upkeep that ran for took. For crowding its time counts from
// the dispatch, since the wait for a processor belongs to it.
func (c *Core) upkept(now time.Duration, r *Request, took time.Duration) {
	lat := c.uncached(kindOf(r.Write), r.Bytes)
	if !r.Write {
		lat.took(took)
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

// Rest books n bytes of a flow's upkeep and tells how long it should wait before it is
// enqueued: the ceiling that foreground latency sets. It is 0 while no class with a
// latency target is in use.
func (c *Core) Rest(now time.Duration, k Key, n int) time.Duration {
	if !c.quick {
		return 0
	}
	cr := &c.crowding
	rest := min(max(0, cr.next-now), maxRest)
	atFloor := time.Duration(n) * time.Second / time.Duration(max(leastUpkeep, c.ParamsOf(k.tenantKey()).Reservation.Bytes))
	cr.next = now + rest + atFloor*max(0, cr.levelAt(now)-crowdedBurst)/crowdedMost
	return rest
}
