package mclock

import "time"

// Restraint is what a flow's limit has to do with the time that its work takes. Of
// several devices the greatest counts.
type Restraint uint8

// The restraints.
const (
	Unlimited Restraint = iota // the flow has no limit
	Within                     // it has one, and asks for less
	Throttled                  // its work waits for the limit, or did a moment ago
	Stuck                      // it has one, but the device ends nobody's work
)

const (
	// heldFor is how long a flow counts as throttled after it was: answers to what
	// waited are still on their way, and the next request will wait again.
	heldFor = time.Second
	// stuck is for how long a device may have work and end none, before a limit is no
	// reason for waiting any more.
	stuck = time.Second
)

// Restraint tells whether a flow's limit explains that its work is slow: only who
// waits for a flow that is Throttled need not take that for a slow device.
func (c *Core) Restraint(now time.Duration, k Key) Restraint {
	k = k.tenantKey()
	switch f := c.flows[k]; {
	case c.ParamsOf(k).Limit.IsZero():
		return Unlimited
	case c.running > 0 && now-c.movedAt >= stuck:
		return Stuck
	case f != nil && (f.throttledFrom >= 0 || now < f.heldUntil):
		return Throttled
	}
	return Within
}
