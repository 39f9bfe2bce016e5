package feedback

import (
	"maps"
	"math"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	allowed = qos.AllowedLate
	// budget is the setpoint: the share of late requests to steer to. The margin below the constant allowed
	// covers random variation, and requests that wait in the application behind a late one.
	budget = 0.004
	// engageAt is the value of Controller.errorSum, in late requests, at which one more class may be slowed.
	engageAt = 3
	// stallSteps is the number of steps in which one stall can show, because the servers report at different times.
	// A miss counts as lasting only if it spans more steps than that.
	stallSteps = 2
	// clientSteps is how many steps a miss that only clients see must last before it counts in full.
	clientSteps = 5
	// maxStepError is the most that one step adds to Controller.errorSum. A stall can make any number of
	// requests late, and must not slow a class.
	maxStepError = (engageAt - 0.2) / stallSteps
	// minTimelyRun is the number of timely requests in a row that indicates spare capacity.
	minTimelyRun = 3 / budget
	// minStepRun is the minimum that a step without a late request adds to a run of timely requests. A
	// trickle of requests therefore holds a ceiling down for only half a minute.
	minStepRun = 5
	// maxStepRun is the maximum that such a step adds. Late requests come in clusters, so a run must also
	// last a few seconds.
	maxStepRun = 60
)

// A change of a ceiling is the natural logarithm of the factor by which it moves: -0.1 lowers it by about a tenth.
const (
	// gain is the cut for one late request while requests are few. It is also the raise for each minTimelyRun timely
	// requests.
	gain = 0.1
	// maxRaise is the largest raise, however long the run is.
	maxRaise = 0.4
	// smallCut is the largest cut until a miss counts as lasting. It is small because a single stall makes many requests late.
	smallCut = 0.12
	// maxCut is the largest cut for a lasting miss.
	maxCut = 1.1
	// steepness is the cut for each factor of e by which a lasting miss exceeds the objective.
	steepness = 0.45
	// largeCut is the cut from which the controller waits for the effect before it acts again.
	largeCut = 0.3
)

// sample is the requests of one step, summed over the tenants that are active and not ignored.
type sample struct {
	tally
	// budgeted is how many of the requests would be late if each tenant were exactly on its budget.
	budgeted float64
}

// tolerated returns how many requests may be late before the step misses the objective.
func (s sample) tolerated() float64 { return max(s.budgeted, allowed*s.requests) }

// errorThreshold returns how many requests may be late without adding to Controller.errorSum. It is lower
// than tolerated, because the chunk servers' local rate limiters (guards) alone hold the late share near
// the tolerated level, so the controller would otherwise never start to slow a class.
func (s sample) errorThreshold() float64 { return (s.budgeted + s.tolerated()) / 2 }

// budgetFactor returns the factor by which the tenants' exemptions have raised the budget. A run of timely
// requests needs to be shorter by the same factor to show spare capacity.
func (s sample) budgetFactor() float64 { return max(1, s.budgeted/(budget*max(1, s.requests))) }

// excess returns the ratio of late to tolerated requests, less one standard deviation of their count.
// Two late requests among fifty are often chance, and must not cause a deep cut.
func (s sample) excess() float64 {
	if s.late <= 1 {
		return 0
	}
	return (s.late - math.Sqrt(s.late)) / s.tolerated()
}

// step runs the control loop once, on the requests that were reported since the last step.
func (c *Controller) step(now time.Duration) {
	maps.DeleteFunc(c.servers, func(_ layout.ServerID, s *server) bool { return now-s.lastReport > retention })
	c.measureLoads(now)

	// A step that began before a large cut took effect shows the old ceilings. Acting on it would cut twice for one miss.
	settled := c.lastStep >= c.settledAt
	requests := c.endTenantSteps(now, settled)
	c.lastStep = now

	if requests.serverLate > allowed*requests.requests {
		c.confirmed = true
	}
	if !settled {
		return
	}
	c.steer(now, c.withoutClientStalls(requests))
	for _, cl := range c.lower {
		if cl.slowed() && cl.load.Work > 0 {
			cl.evaluateDescent(now, requests.tally)
		}
	}
}

// withoutClientStalls leaves out most of a burst of requests that only clients found late. Queueing caused
// by a lower class makes requests late in every step, whereas a client that stalls is late only in some
// steps. So it counts only the lowest number of such requests in the last clientSteps steps, plus a small
// allowance.
func (c *Controller) withoutClientStalls(requests sample) sample {
	clientLate := requests.late - requests.serverLate
	lasting := slices.Min(c.clientLate[:])
	copy(c.clientLate[:], c.clientLate[1:])
	c.clientLate[clientSteps-1] = clientLate
	requests.late = requests.serverLate + min(clientLate, lasting+max(1, requests.budgeted))
	return requests
}

// steer moves the ceilings according to the requests of one step.
func (c *Controller) steer(now time.Duration, requests sample) {
	// Requests that are on time during a pause say nothing about the next burst.
	if requests.late > 0 || slices.ContainsFunc(c.lower, (*class).throttled) {
		c.timelyRun = extendTimelyRun(c.timelyRun, requests.tally, requests.budgetFactor())
	}
	c.errorSum = min(max(0, c.errorSum+min(requests.late-requests.errorThreshold(), maxStepError)), engageAt)
	change, isSteep := c.change(requests), c.lastingExcess(requests) > steepExcess
	c.previous = [stallSteps]float64{c.previous[1], requests.excess()}

	switch {
	case c.errorSum == 0 && !c.slowing():
		c.disengage()
	case change >= 0:
		c.raise(math.Exp(change))
	default:
		c.cut(now, math.Exp(change), change <= -largeCut, isSteep)
	}
}

// change returns by how much the requests of a step should move a ceiling. It is negative for a cut.
func (c *Controller) change(requests sample) float64 {
	if c.timelyRun > minTimelyRun {
		return min(gain*c.timelyRun/minTimelyRun, maxRaise)
	}
	// The divisor keeps the change from growing with the number of requests.
	proportional := gain * (requests.budgeted - requests.late) / max(1, 2*requests.budgeted)
	if proportional >= 0 {
		return proportional
	}
	steep := -steepness * math.Log(max(1, c.lastingExcess(requests)))
	return min(max(proportional, -smallCut), max(steep, -maxCut))
}

// lastingExcess returns the excess of the mildest of the last steps, so that one stall cannot cause a deep cut.
func (c *Controller) lastingExcess(requests sample) float64 {
	return min(requests.excess(), c.previous[0], c.previous[1])
}

// disengage forgets where and how the objective was missed, once it is met with no class slowed.
func (c *Controller) disengage() {
	c.confirmed = false
	for _, s := range c.servers {
		s.affected = false
	}
}

// extendTimelyRun returns the length of a run of timely requests after one more step, which counts weight times.
// A late request ends the run.
func extendTimelyRun(run float64, step tally, weight float64) float64 {
	if step.late > 0 {
		return 0
	}
	return run + weight*min(max(step.requests, minStepRun), maxStepRun)
}
