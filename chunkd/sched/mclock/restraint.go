package mclock

import "time"

// Restraint says whether a flow's limit delays its work. Across several devices, the greatest value applies.
type Restraint uint8

// The values of Restraint.
const (
	Unlimited Restraint = iota // the flow has no limit
	Within                     // it has a limit, and its demand is below it
	Throttled                  // its work waits for the limit, or did a moment ago
	Stuck                      // it has a limit, but the device completes nothing
)

const (
	// throttledFor is how long a flow still counts as throttled after its last wait. Replies to the delayed
	// requests are still in flight, and the next request will wait again.
	throttledFor = time.Second
	// stuckAfter is how long a busy device may complete nothing before a limit no longer explains a delay.
	stuckAfter = time.Second
)

// Restraint reports whether a flow's limit explains its delay. Only Throttled rules out a slow device.
func (c *Core) Restraint(now time.Duration, k Key) Restraint {
	k = k.tenantKey()
	switch f := c.flows[k]; {
	case c.ParamsOf(k).Limit.IsZero() && c.ceilingOf(k) == 0:
		return Unlimited
	case c.running > 0 && now-c.progressAt >= stuckAfter:
		return Stuck
	case f != nil && (f.throttledFrom >= 0 || now < f.throttledUntil):
		return Throttled
	}
	return Within
}
