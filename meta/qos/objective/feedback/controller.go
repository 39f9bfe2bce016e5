package feedback

import (
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	// reportTTL is how long a server's report counts as current.
	reportTTL = 5 * qos.ReportInterval
	// retention is how long an unused ceiling is kept, so that the next burst starts at a safe rate.
	// A server that stops reporting is remembered for as long.
	retention = 24 * time.Hour
)

// Report is what a chunk server has seen since its previous report.
type Report struct {
	Server layout.ServerID
	Counts []Count
	Loads  map[layout.Class]qos.Load
	// Ceilings are the last ones that the server was given. A new leader continues from them.
	Ceilings []Ceiling
}

// Count counts one tenant's requests in the protected class.
type Count struct {
	Tenant   layout.TenantID
	Requests int64
	// Late counts the requests that were late by the server's clock.
	Late int64
	// ClientLate counts further requests, which only their clients found late.
	ClientLate int64
}

// Controller protects one class. It is not safe for concurrent use.
type Controller struct {
	lower   []*class // The class of the lowest weight comes first.
	servers map[layout.ServerID]*server
	tenants map[layout.TenantID]*tenant

	createdAt time.Duration
	lastStep  time.Duration
	// settledAt is when the last large cut of a ceiling will show in the servers' reports.
	settledAt time.Duration

	// errorSum is the accumulated error: the late requests in excess of sample.errorThreshold, clamped
	// between 0 and engageAt. Timely requests reduce it.
	errorSum float64
	// confirmed says that the servers' own measurements, and not only the clients', have shown a missed
	// objective since slowing began. Ceilings may then go lower; see Controller.floor.
	confirmed bool
	// timelyRun counts the consecutive on-time requests since the last control step that had a late one,
	// but only in steps in which a class was throttled by its ceiling.
	timelyRun float64
	// previous has sample.excess of the last steps that were not skipped, the older one first.
	previous [stallSteps]float64
	// clientLate counts the requests that only clients found late in each of the last steps, the oldest first.
	clientLate [clientSteps]float64
	// recent counts the requests of all tenants, and decays with time. Only Status uses it.
	recent tally
}

// server is what the controller knows of one chunk server.
type server struct {
	lastReport time.Duration
	loads      map[layout.Class]qos.Load
	// affected says that requests have been late on this server, so the ceilings apply there.
	affected bool
}

// slowedNow reports whether the ceilings apply on the server, and it is still reporting.
func (s *server) slowedNow(now time.Duration) bool {
	return s.affected && now-s.lastReport <= reportTTL
}

// New returns a Controller that may slow the given classes, in that order.
func New(now time.Duration, lower []layout.Class) *Controller {
	c := &Controller{
		servers:   map[layout.ServerID]*server{},
		tenants:   map[layout.TenantID]*tenant{},
		createdAt: now,
		lastStep:  now,
	}
	for _, number := range lower {
		c.lower = append(c.lower, &class{Ceiling: Ceiling{Class: number}})
	}
	return c
}

// Report takes a server's report, and returns the ceilings that the server should apply.
// The reports also drive the control loop, which has no timer of its own.
func (c *Controller) Report(now time.Duration, r Report) (ceilings []Ceiling) {
	s := c.servers[r.Server]
	if s == nil {
		s = c.addServer(now, r)
	}
	s.lastReport = now
	s.loads = r.Loads
	for _, count := range r.Counts {
		c.addCount(now, s, count)
	}
	if now-c.lastStep >= qos.ReportInterval {
		c.step(now)
	}
	if !s.affected {
		return nil
	}
	for _, cl := range c.lower {
		if cl.slowed() {
			ceilings = append(ceilings, cl.Ceiling)
		}
	}
	return ceilings
}

// addServer registers a server at its first report. Only a new controller adopts the ceilings
// in that report. Later on, its own ceilings are more current.
func (c *Controller) addServer(now time.Duration, first Report) *server {
	s := &server{affected: len(first.Ceilings) > 0}
	if now-c.createdAt < reportTTL {
		c.adopt(now, first.Ceilings)
	}
	c.servers[first.Server] = s
	return s
}

// addCount adds a tenant's requests on one server to the current step.
func (c *Controller) addCount(now time.Duration, s *server, count Count) {
	t := c.tenants[count.Tenant]
	if t == nil {
		t = &tenant{}
		c.tenants[count.Tenant] = t
	}
	late := count.Late + count.ClientLate
	if late > 0 && !t.ignored() {
		s.affected = true
	}
	t.lastReport = now
	t.thisStep.add(tally{
		requests:   float64(count.Requests),
		late:       float64(min(late, count.Requests)), // Clients may report more than the server has counted.
		serverLate: float64(count.Late),
	})
}

// Status describes a Controller.
type Status struct {
	// Active says that the protected class is in use. If it is not, the other fields are zero.
	Active bool
	// OutOfReach says that some tenant misses the objective however far the others are slowed.
	OutOfReach bool
	// Late is the share of recent requests that were late.
	Late float64
	// Servers counts the servers on which the ceilings apply.
	Servers int
	Slowed  []Slowdown
}

// Slowdown describes a class that is throttled by its ceiling.
type Slowdown struct {
	Class layout.Class
	// Work is the class's rate on the servers where the ceiling applies, and Before its rate before it was slowed.
	Work, Before int64
}

// Status returns the current state.
func (c *Controller) Status(now time.Duration) Status {
	if now-c.lastStep > reportTTL {
		return Status{}
	}
	status := Status{Active: true, OutOfReach: c.OutOfReach(), Late: c.recent.lateShare()}
	for _, s := range c.servers {
		if s.slowedNow(now) {
			status.Servers++
		}
	}
	for _, cl := range c.lower {
		if cl.slowed() && cl.load.Work > 0 && now-cl.lastThrottled <= reportTTL {
			status.Slowed = append(status.Slowed, Slowdown{Class: cl.Class, Work: cl.load.Work, Before: cl.Before})
		}
	}
	return status
}
