package feedback

import (
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	// minCeiling is the rate that each tenant of a slowed class keeps on a device in any case.
	minCeiling = 4 << 20
	// deepest is the largest factor by which a class is slowed.
	deepest = 32
	// deepestUnconfirmed replaces deepest while only clients report late requests, so that false reports cannot stall a cell.
	deepestUnconfirmed = 4
	// A large cut goes on to the next class until the classes that it has cut did 1/significant of the work.
	significant = 8
	// settleTime is how long a new ceiling takes to reach the servers and show in their reports.
	settleTime = 3 * qos.ReportInterval / 2
	// lagTime is how long a class may stay above a new ceiling before the next class is slowed too. A reservation
	// can keep it there for good.
	lagTime = 2 * time.Second
)

// Ceiling limits the work per second of each tenant of a class, on each device.
type Ceiling struct {
	Class layout.Class
	// Work is the limit. It is 0 if the class is not slowed.
	Work int64
	// Busiest and Before are the class's highest Load.Busiest and Load.Work since just before it was slowed.
	Busiest, Before int64
}

// class is a lower class, with its ceiling.
type class struct {
	Ceiling
	// load is the class's current load on the servers that are involved.
	load Load
	// peak follows load.Busiest up at once and down slowly, so that a short pause does not look like a low rate.
	peak int64
	// lastThrottled is when its requests last waited for the ceiling, or the ceiling was cut or adopted.
	lastThrottled time.Duration
	lastCut       time.Duration
}

func (cl *class) slowed() bool { return cl.Work > 0 }

// throttled reports whether the class has a ceiling, and its requests wait for it.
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

// lagging reports whether a recent cut has yet to take effect.
func (cl *class) lagging(now time.Duration) bool {
	aboveCeiling := cl.slowed() && cl.load.Busiest > cl.Work*3/2
	return aboveCeiling && now-cl.lastCut < lagTime
}

// slowing reports whether any class has a ceiling.
func (c *Controller) slowing() bool { return slices.ContainsFunc(c.lower, (*class).slowed) }

// floor returns the lowest ceiling that a class may get.
func (c *Controller) floor(cl *class) int64 {
	if c.confirmed {
		return max(minCeiling, cl.Busiest/deepest)
	}
	return max(minCeiling, cl.Busiest/deepestUnconfirmed)
}

// exhausted reports whether classes are being slowed, and hardly any further slowing is possible.
func (c *Controller) exhausted() bool {
	wellAboveFloor := func(cl *class) bool { return cl.level() > c.floor(cl)*3/2 }
	return slices.ContainsFunc(c.lower, (*class).throttled) && !slices.ContainsFunc(c.lower, wellAboveFloor)
}

// adopt continues from the ceilings of a previous leader, and reports whether there were any.
func (c *Controller) adopt(now time.Duration, ceilings []Ceiling) (found bool) {
	for _, cl := range c.lower {
		i := slices.IndexFunc(ceilings, func(other Ceiling) bool { return other.Class == cl.Class })
		if i < 0 {
			continue
		}
		found = true
		cl.Ceiling = ceilings[i]
		cl.lastThrottled = now
		// The previous leader can have gone this low only after a confirmed miss.
		if cl.Work < c.floor(cl) {
			c.confirmed = true
		}
	}
	return found
}

// measureLoads updates each class from the servers' latest reports.
func (c *Controller) measureLoads(now time.Duration) {
	for _, cl := range c.lower {
		cl.load = c.loadOf(now, cl.Class)
		cl.peak = max(cl.load.Busiest, cl.peak-cl.peak/6)
		// A class without a ceiling is released in every step, so that Busiest and Before follow its load until it is slowed.
		if cl.Work == 0 || now-cl.lastThrottled > memory {
			cl.release()
		}
		cl.Busiest = max(cl.Busiest, cl.peak)
		cl.Before = max(cl.Before, cl.load.Work)
		if cl.load.Throttled {
			cl.lastThrottled = now
		}
	}
}

// loadOf combines a class's load on the servers where the ceilings apply.
func (c *Controller) loadOf(now time.Duration, number layout.Class) (total Load) {
	for _, s := range c.servers {
		if !s.slowedNow(now) {
			continue
		}
		load := s.loads[number]
		total.Work += load.Work
		total.Busiest = max(total.Busiest, load.Busiest)
		total.Throttled = total.Throttled || load.Throttled
	}
	return total
}

// cut multiplies a ceiling by a factor below 1. It takes the class of the lowest weight that can still be slowed.
// A large cut goes on to further classes while those that it has cut are too small to matter.
func (c *Controller) cut(now time.Duration, factor float64, large bool) {
	// Slowing one more class takes the full debt, so that a few late requests by chance do not cause it.
	mayEngage := c.debt == engageAt
	var allWork, cutWork int64
	for _, cl := range c.lower {
		allWork += cl.load.Work
	}
	for _, cl := range c.lower {
		canBeSlowed := cl.load.Work != 0 && cl.level() > c.floor(cl)
		if !canBeSlowed {
			if cl.lagging(now) {
				return // Its last cut may still be enough.
			}
			continue
		}
		engages := cl.Work == 0
		if engages && !mayEngage {
			return
		}
		if engages || large {
			c.debt = 0
		}
		cl.Work = max(c.floor(cl), int64(float64(cl.level())*factor))
		cl.lastThrottled = now
		cl.lastCut = now
		if !large {
			return
		}
		c.settledAt = now + settleTime
		cutWork += max(cl.load.Work, cl.Before)
		if cutWork*significant >= allWork {
			return
		}
	}
}

// raise multiplies a ceiling by a factor above 1. It takes the class of the highest weight that waits
// for its ceiling, and releases that class once the ceiling is far above what it ever used.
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
