package feedback

import (
	"maps"
	"math"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	// allowed is the share of requests that an objective lets be late, and budget the share to steer to.
	// The margin is for chance, and for requests that wait in the application behind a late one.
	allowed = 0.01
	budget  = 0.004
	// engageAt is by how many late requests the objective must be missed before one more class is slowed.
	engageAt = 3
	// confirmAt is the same for a miss by the servers' own clocks to count as confirmed.
	confirmAt = 1.5

	// Changes of a ceiling are natural logarithms of its factor.
	gain      = 0.1   // for one late request, while requests are few
	firstCut  = 0.15  // the most after a step that met the objective: a single stall makes many requests late
	maxCut    = 1.1   // the most otherwise
	steepness = 0.45  // for each factor of e by which two steps in a row have missed the objective
	largeCut  = 0.3   // after this much, the controller waits for the effect
	drift     = 0.002 // the least raise in a step, so that a trickle of requests cannot hold a ceiling down
	// calmRun is the number of timely requests in a row that shows that there is room to spare.
	calmRun = 3 / budget

	// settleTime is how long a new ceiling takes to reach the servers and show in their reports.
	settleTime = 3 * qos.ReportInterval / 2
	// reportTTL is how long a server's report describes it.
	reportTTL = 5 * qos.ReportInterval
	// memory is how long an unused ceiling is kept, so that the next burst starts at a safe rate.
	memory = 2 * time.Minute
)

// Count is one tenant's requests in the protected class.
type Count struct {
	Tenant           layout.TenantID
	Requests         int64
	Late, ClientLate int64 // by the server's clock; others, by their clients' clocks
}

// Load is a class's work (see qos.Work) a second.
type Load struct {
	Work      int64
	Busiest   int64 // of one tenant on one device
	Throttled bool
}

// Report is what a server has seen since its previous one.
type Report struct {
	Server   layout.ServerID
	Counts   []Count
	Loads    map[layout.Class]Load
	Ceilings []Ceiling // in force there
}

// Controller protects one class. It is not safe for concurrent use.
type Controller struct {
	lower   []*class // lowest weight first
	servers map[layout.ServerID]*server
	tenants map[layout.TenantID]*tenant

	began, stepped, settled time.Duration

	debt       float64 // late requests beyond those allowed
	serverDebt float64 // the same by the servers' clocks
	excess     float64 // by what factor the previous step missed the objective, if more than one request was late
	calm       float64 // requests since the last late one
	missed     bool    // in the previous step
	confirmed  bool    // the servers' own clocks have shown a miss since slowing began
	recent     tally   // of all tenants, decaying
}

type server struct {
	heard    time.Duration
	loads    map[layout.Class]Load
	involved bool
}

// New returns a Controller that may slow the given classes, in that order.
func New(now time.Duration, lower []layout.Class) *Controller {
	c := &Controller{servers: map[layout.ServerID]*server{}, tenants: map[layout.TenantID]*tenant{}, began: now, stepped: now}
	for _, number := range lower {
		c.lower = append(c.lower, &class{Ceiling: Ceiling{Class: number}})
	}
	return c
}

// Report takes a server's report, and returns the ceilings that it should apply.
func (c *Controller) Report(now time.Duration, r Report) (ceilings []Ceiling) {
	s := c.servers[r.Server]
	if s == nil {
		s = &server{involved: now-c.began < reportTTL && c.adopt(now, r.Ceilings)}
		c.servers[r.Server] = s
	}
	s.heard, s.loads = now, r.Loads
	for _, n := range r.Counts {
		t := c.tenants[n.Tenant]
		if t == nil {
			t = &tenant{}
			c.tenants[n.Tenant] = t
		}
		s.involved = s.involved || n.Late+n.ClientLate > 0 && !t.ignored()
		t.heard = now
		t.step.add(tally{float64(n.Requests), float64(min(n.Late+n.ClientLate, n.Requests)), float64(n.Late)})
	}
	if now-c.stepped >= qos.ReportInterval {
		c.step(now)
	}
	for _, cl := range c.lower {
		if cl.Work > 0 && s.involved {
			ceilings = append(ceilings, cl.Ceiling)
		}
	}
	return ceilings
}

func (c *Controller) step(now time.Duration) {
	maps.DeleteFunc(c.servers, func(_ layout.ServerID, s *server) bool { return now-s.heard > memory })
	c.measureLoads(now)
	sum, expected := c.pool(now)
	c.serverDebt = min(max(0, c.serverDebt+sum.serverLate-allowed*sum.requests), confirmAt)
	c.confirmed = c.confirmed || c.serverDebt == confirmAt
	stale := c.stepped < c.settled
	if c.stepped = now; stale {
		return
	}
	if c.calm += sum.requests; sum.late > 0 {
		c.calm = 0
	}
	c.debt = min(max(0, c.debt+sum.late-max(expected, allowed*sum.requests)), engageAt)
	switch change := c.change(sum, expected); {
	case c.debt == 0 && !c.slowing():
		c.confirmed = false
		for _, s := range c.servers {
			s.involved = false
		}
	case change >= 0:
		c.raise(math.Exp(change))
	default:
		c.cut(now, math.Exp(change), change <= -largeCut)
	}
}

// change returns by how much a step's requests should move a ceiling.
func (c *Controller) change(sum tally, expected float64) float64 {
	missedBefore, excessBefore, tolerated := c.missed, c.excess, max(expected, allowed*sum.requests)
	if c.missed, c.excess = sum.late > tolerated, 0; sum.late > 1 {
		c.excess = sum.late / tolerated
	}
	change := gain * (expected - sum.late) / max(1, 2*expected)
	switch {
	case c.calm > calmRun:
		return gain
	case change >= 0:
		return max(change, drift)
	case !missedBefore:
		return max(change, -firstCut)
	}
	return max(min(change, -steepness*math.Log(max(1, min(c.excess, excessBefore)))), -maxCut)
}

// Status describes a Controller.
type Status struct {
	Active     bool    // the class is in use
	OutOfReach bool    // some tenant misses the objective however far the others are slowed
	Late       float64 // the share of recent requests
	Servers    int     // on which ceilings apply
	Slowed     []Slowdown
}

// Slowdown is the work of a slowed class on those servers.
type Slowdown struct {
	Class        layout.Class
	Work, Before int64
}

// Status returns the current state.
func (c *Controller) Status(now time.Duration) Status {
	if now-c.stepped > reportTTL {
		return Status{}
	}
	st := Status{Active: true, OutOfReach: c.OutOfReach(), Late: c.recent.share()}
	for _, s := range c.servers {
		if s.involved && now-s.heard <= reportTTL {
			st.Servers++
		}
	}
	for _, cl := range c.lower {
		if cl.Work > 0 && now-cl.bound <= reportTTL {
			st.Slowed = append(st.Slowed, Slowdown{cl.Class, cl.load.Work, cl.Before})
		}
	}
	return st
}
