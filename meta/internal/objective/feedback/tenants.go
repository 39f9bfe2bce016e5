package feedback

import (
	"maps"
	"slices"
	"time"
)

const (
	// A verdict on a tenant takes verdictSteps with every class at its floor, and verdictLate late requests.
	verdictSteps = 10
	verdictLate  = 5
	// A verdict holds for firstBackoff. Each further one holds four times as long, up to maxBackoff.
	firstBackoff = time.Minute
	maxBackoff   = 16 * time.Minute
	// hopeless is the share of late requests, with every class at its floor, from which a tenant is ignored.
	hopeless = 0.1
	// decay is what remains of the recent requests after a step.
	decay = 0.98
)

type tally struct{ requests, late, serverLate float64 }

func (t *tally) add(o tally) {
	*t = tally{t.requests + o.requests, t.late + o.late, t.serverLate + o.serverLate}
}

func (t tally) share() float64 { return t.late / max(1, t.requests) }

// tenant is a user of the protected class. Each has its own verdict, so that one with a slow client
// neither holds the other classes down nor ends the protection of the other tenants.
type tenant struct {
	heard time.Duration
	step  tally   // since the last step
	calm  float64 // requests since its last late one

	atFloor tally // since every class has been at its floor
	steps   int   // of atFloor

	baseline       float64 // the verdict: its share of late requests that slowing cannot remove
	until, backoff time.Duration
}

func (t *tenant) ignored() bool { return t.baseline >= hopeless }

// budget returns the share of late requests to steer to. Above the baseline, it releases the other classes
// as far as slowing them does not help.
func (t *tenant) budget() float64 {
	switch {
	case t.baseline == 0:
		return budget
	case t.baseline < allowed:
		return allowed
	}
	return 2*t.baseline + allowed
}

// judge updates the verdict after a step.
func (t *tenant) judge(now time.Duration, exhausted bool) {
	if t.calm += t.step.requests; t.step.late > 0 {
		t.calm = 0
	}
	if now >= t.until || t.baseline >= allowed && t.calm > calmRun && !exhausted {
		t.baseline = 0
	}
	if now > t.until+maxBackoff {
		t.backoff = 0
	}
	if !exhausted || t.ignored() {
		t.atFloor, t.steps = tally{}, 0
		return
	}
	t.atFloor.add(t.step)
	if t.steps++; t.steps < verdictSteps || t.atFloor.late < verdictLate {
		return
	}
	if share := t.atFloor.share(); share > t.budget() {
		t.backoff = min(max(firstBackoff, 4*t.backoff), maxBackoff)
		t.baseline, t.until = share, now+t.backoff
	}
	t.atFloor, t.steps = tally{}, 0
}

// pool ends the tenants' step. It returns the requests that count, and how many of them may be late. If
// only ignored tenants are active, it releases all classes.
func (c *Controller) pool(now time.Duration) (sum tally, expected float64) {
	exhausted, ignored, others := c.exhausted() && c.stepped >= c.settled, false, false
	c.recent = tally{requests: c.recent.requests * decay, late: c.recent.late * decay}
	for _, id := range slices.Sorted(maps.Keys(c.tenants)) {
		t := c.tenants[id]
		c.recent.add(t.step)
		switch t.judge(now, exhausted); {
		case now-t.heard > maxBackoff:
			delete(c.tenants, id)
		case now-t.heard > reportTTL:
		case t.ignored():
			ignored = true
		default:
			sum.add(t.step)
			expected, others = expected+t.budget()*t.step.requests, true
		}
		t.step = tally{}
	}
	if ignored && !others {
		for _, cl := range c.lower {
			cl.release()
		}
	}
	return sum, expected
}

// OutOfReach reports whether some active tenant misses the objective however far the others are slowed.
func (c *Controller) OutOfReach() bool {
	for _, t := range c.tenants {
		if t.baseline >= allowed && c.stepped-t.heard <= reportTTL {
			return true
		}
	}
	return false
}
