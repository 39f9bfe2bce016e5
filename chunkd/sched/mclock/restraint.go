package mclock

import "time"

// Restraint says whether a flow's limit delays its work. Among several devices the greatest counts.
type Restraint uint8

// The restraints.
const (
	Unlimited Restraint = iota // the flow has no limit
	Within                     // it has one, and asks for less
	Throttled                  // its work waits for the limit, or did a moment ago
	Stuck                      // it has one, but the device completes nothing
)

const (
	// heldFor is how long a flow counts as throttled after it was: answers to what
	// waited are still on their way, and the next request will wait again.
	heldFor = time.Second
	// stuck is how long a busy device may complete nothing before a limit no longer explains a delay.
	stuck = time.Second
)

// Restraint reports whether a flow's limit explains its delay. Only Throttled rules out a slow device.
func (c *Core) Restraint(now time.Duration, k Key) Restraint {
	k = k.tenantKey()
	switch f := c.flows[k]; {
	case c.ParamsOf(k).Limit.IsZero() && c.ceilingOf(k) == 0:
		return Unlimited
	case c.running > 0 && now-c.movedAt >= stuck:
		return Stuck
	case f != nil && (f.throttledFrom >= 0 || now < f.heldUntil):
		return Throttled
	}
	return Within
}
