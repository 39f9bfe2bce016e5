package feedback

import (
	"slices"
	"time"

	"strake/internal/layout"
)

const (
	// A class keeps at least minCeiling on a device, and 1/deepest of what it had. If only clients say that
	// requests are late, it keeps 1/deepestUnconfirmed.
	minCeiling         = 4 << 20
	deepest            = 32
	deepestUnconfirmed = 4
	// A large cut goes on to the next class unless it has reached 1/significant of the work, as that was before slowing.
	significant = 8
	// lagTime is how long a class may stay above a new ceiling before the next class is slowed too. A reservation
	// can keep it there for good.
	lagTime = 2 * time.Second
)

// Ceiling bounds the work a second of each tenant of a class, on each device.
type Ceiling struct {
	Class layout.Class
	Work  int64 // 0: not slowed
	// Busiest and Before are the class's highest Load.Busiest and Load.Work since just before it was slowed.
	Busiest, Before int64
}

// class is a class that may be slowed.
type class struct {
	Ceiling
	load    Load          // on the servers involved
	peak    int64         // load.Busiest, decaying, so that a pause is not taken for the rate
	bound   time.Duration // when it last waited for its ceiling
	lowered time.Duration // when its ceiling was last cut
}

func (cl *class) release() { cl.Ceiling = Ceiling{Class: cl.Class} }

func (c *Controller) slowing() bool {
	return slices.ContainsFunc(c.lower, func(cl *class) bool { return cl.Work > 0 })
}

func (c *Controller) floor(cl *class) int64 {
	if c.confirmed {
		return max(minCeiling, cl.Busiest/deepest)
	}
	return max(minCeiling, cl.Busiest/deepestUnconfirmed)
}

// level returns the ceiling that a cut starts from: one far above the load has no effect.
func (cl *class) level() int64 {
	if cl.Work == 0 {
		return cl.peak
	}
	return min(cl.Work, 2*cl.peak)
}

// exhausted reports whether classes are being slowed, and hardly any further slowing is possible.
func (c *Controller) exhausted() bool {
	return slices.ContainsFunc(c.lower, func(cl *class) bool { return cl.Work > 0 && cl.load.Throttled }) &&
		!slices.ContainsFunc(c.lower, func(cl *class) bool { return cl.level() > c.floor(cl)*3/2 })
}

// adopt continues from the ceilings of a previous leader, and reports whether there were any.
func (c *Controller) adopt(now time.Duration, ceilings []Ceiling) (found bool) {
	for _, cl := range c.lower {
		if i := slices.IndexFunc(ceilings, func(o Ceiling) bool { return o.Class == cl.Class }); i >= 0 {
			cl.Ceiling, cl.bound, found = ceilings[i], now, true
			c.confirmed = c.confirmed || cl.Work < c.floor(cl)
		}
	}
	return found
}

func (c *Controller) measureLoads(now time.Duration) {
	for _, cl := range c.lower {
		cl.load = Load{}
		for _, s := range c.servers {
			if l := s.loads[cl.Class]; s.involved && now-s.heard <= reportTTL {
				cl.load = Load{cl.load.Work + l.Work, max(cl.load.Busiest, l.Busiest), cl.load.Throttled || l.Throttled}
			}
		}
		cl.peak = max(cl.load.Busiest, cl.peak-cl.peak/6)
		if cl.Work == 0 || now-cl.bound > memory {
			cl.release()
		}
		cl.Busiest, cl.Before = max(cl.Busiest, cl.peak), max(cl.Before, cl.load.Work)
		if cl.load.Throttled {
			cl.bound = now
		}
	}
}

// cut lowers the ceiling of the lowest class that has work to give up.
func (c *Controller) cut(now time.Duration, factor float64, large bool) {
	var total, reached int64
	engaged := c.debt == engageAt
	for _, cl := range c.lower {
		total += cl.load.Work
	}
	for _, cl := range c.lower {
		if cl.load.Work == 0 || cl.level() <= c.floor(cl) {
			if cl.Work > 0 && cl.load.Busiest > cl.Work*3/2 && now-cl.lowered < lagTime {
				return // its last cut has yet to take effect
			}
			continue
		}
		if cl.Work == 0 && !engaged {
			return
		}
		if cl.Work == 0 || large {
			c.debt = 0
		}
		cl.Work, cl.bound, cl.lowered = max(c.floor(cl), int64(float64(cl.level())*factor)), now, now
		if large {
			c.settled = now + settleTime
		}
		if reached += max(cl.load.Work, cl.Before); !large || reached*significant >= total {
			return
		}
	}
}

// raise lifts the ceiling of the highest class that waits for one, and removes it once it is far above the load.
func (c *Controller) raise(factor float64) {
	for _, cl := range slices.Backward(c.lower) {
		if cl.Work > 0 && cl.load.Throttled {
			if cl.Work = int64(float64(cl.Work) * factor); cl.Work > 2*cl.Busiest {
				cl.release()
			}
			return
		}
	}
}
