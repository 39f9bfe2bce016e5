package feedback

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// settleTime is how long a new ceiling takes to reach the servers and show in their reports.
const settleTime = 3 * qos.ReportInterval / 2

// Ceiling limits the work per second of each tenant of a class, on each device.
type Ceiling struct {
	Class layout.Class
	// Work is the limit. It is 0 if the class is not slowed.
	Work int64
	// Busiest and Before are the class's highest Load.Busiest and Load.Work since just before it was slowed.
	Busiest, Before int64
}

// class is a class of lower weight than the protected one, with its ceiling. See doc.go for the terms.
type class struct {
	Ceiling
	// load is the class's current load on the servers where the ceilings apply.
	load qos.Load
	// recent is the sum of load and the previous step's load. A burst that has just ended can still be the
	// cause of late requests.
	recent qos.Load
	// peak and peakWork track load.Busiest and load.Work. They rise immediately and decay slowly, so that a
	// short pause does not look like a low rate.
	peak, peakWork int64
	// lastThrottled is when its requests were last throttled by the ceiling, or the ceiling was cut or adopted.
	lastThrottled time.Duration
	descent       descent
}

func (cl *class) slowed() bool { return cl.Work > 0 }

// throttled reports whether the class has a ceiling, and the ceiling is delaying its requests.
func (cl *class) throttled() bool { return cl.slowed() && cl.load.Throttled }

// release removes the ceiling, and forgets the rates from before it.
func (cl *class) release() { cl.Ceiling = Ceiling{Class: cl.Class} }

// level returns the rate that a cut starts from. It stays near the load, because cutting a ceiling
// that is far above the load would have no effect.
func (cl *class) level() int64 {
	if cl.Work == 0 {
		return cl.peak
	}
	return min(cl.Work, 2*cl.peak)
}

// slowing reports whether any class has a ceiling.
func (c *Controller) slowing() bool { return slices.ContainsFunc(c.lower, (*class).slowed) }

// floor returns the lowest ceiling that a class may get.
func (c *Controller) floor(cl *class) int64 {
	if c.confirmed {
		return max(qos.MinCeiling, cl.Busiest/qos.MaxSlowdown)
	}
	return max(qos.MinCeiling, cl.Busiest/qos.MaxUnconfirmedSlowdown)
}

// exhausted reports whether classes are being slowed, here or by the servers themselves, and hardly any further slowing is possible.
func (c *Controller) exhausted() bool {
	wellAboveFloor := func(cl *class) bool { return cl.level() > c.floor(cl)*5/4 }
	waits := func(cl *class) bool { return cl.load.Throttled }
	return slices.ContainsFunc(c.lower, waits) && !slices.ContainsFunc(c.lower, wellAboveFloor)
}

// adopt continues from the ceilings of a previous leader.
func (c *Controller) adopt(now time.Duration, ceilings []Ceiling) {
	for _, cl := range c.lower {
		i := slices.IndexFunc(ceilings, func(other Ceiling) bool { return other.Class == cl.Class })
		if i < 0 {
			continue
		}
		cl.Ceiling = ceilings[i]
		cl.lastThrottled = now
		// The previous leader can have gone this low only after the servers themselves measured a miss.
		if cl.Work < c.floor(cl) {
			c.confirmed = true
		}
	}
}

// measureLoads updates each class from the servers' latest reports.
func (c *Controller) measureLoads(now time.Duration) {
	for _, cl := range c.lower {
		load := c.loadOf(now, cl.Class)
		cl.load, cl.recent = load, load.Plus(cl.load)
		cl.peak = max(cl.load.Busiest, cl.peak-cl.peak/6)
		cl.peakWork = max(cl.load.Work, cl.peakWork-cl.peakWork/6)
		// A class without a ceiling is released in every step, so that Busiest and Before follow its load until it is slowed.
		if cl.Work == 0 || now-cl.lastThrottled > retention {
			cl.release()
		}
		cl.Busiest = max(cl.Busiest, cl.peak)
		cl.Before = max(cl.Before, cl.peakWork)
		if cl.load.Throttled {
			cl.lastThrottled = now
		}
	}
}

// loadOf combines a class's load on the servers where the ceilings apply.
func (c *Controller) loadOf(now time.Duration, number layout.Class) (total qos.Load) {
	for _, s := range c.servers {
		if s.slowedNow(now) {
			total = total.Plus(s.loads[number])
		}
	}
	return total
}

// canBeSlowed reports whether a class is in use, and above its floor.
func (c *Controller) canBeSlowed(cl *class) bool {
	return cl.recent.Work != 0 && cl.level() > c.floor(cl)
}

// classToSlow returns the lowest-weight class that can still be slowed, and is large enough
// to be the cause. It returns nil if there is none.
func (c *Controller) classToSlow() *class {
	var largest int64
	for _, cl := range c.lower {
		if c.canBeSlowed(cl) {
			largest = max(largest, cl.recent.Burden())
		}
	}
	for _, cl := range c.lower {
		if c.canBeSlowed(cl) && cl.recent.Matters(largest) {
			return cl
		}
	}
	return nil
}

// cut multiplies the ceiling of classToSlow by a factor below 1. large says that the controller must wait
// for the cut's effect. isSteep says that the miss is sustained, and is clearly beyond the objective.
func (c *Controller) cut(now time.Duration, factor float64, large, isSteep bool) {
	cl := c.classToSlow()
	// Another class is slowed only once errorSum has reached engageAt, so that a few randomly late requests
	// do not trigger that.
	if cl == nil || !cl.slowed() && c.errorSum < engageAt {
		return
	}
	if !cl.slowed() || large {
		c.errorSum = 0
	}
	if large {
		c.settledAt = now + settleTime
	}
	level := cl.level()
	lowered := max(c.floor(cl), int64(float64(level)*factor))
	switch softFloor := cl.descent.softFloor(now); {
	case isSteep:
		cl.descent = descent{}
	case softFloor > 0:
		// Stop at the soft floor, but do not raise a ceiling that is already below it.
		lowered = max(lowered, min(softFloor, cmp.Or(cl.Work, softFloor)))
	case !cl.slowed():
		cl.descent = descent{from: level}
	}
	cl.Work = lowered
	cl.lastThrottled = now
}

// raise multiplies a ceiling by a factor above 1. It chooses the highest-weight class that is throttled by
// its ceiling, and releases that class once the ceiling is far above what it ever used.
func (c *Controller) raise(factor float64) {
	for _, cl := range slices.Backward(c.lower) {
		if !cl.throttled() {
			continue
		}
		cl.Work = int64(float64(cl.Work) * factor)
		if cl.Work > 2*cl.Busiest {
			cl.release()
		}
		return
	}
}
