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
	// Exempting a tenant (see type tenant) takes exemptionSteps control steps with every lower class at its
	// lowest ceiling (its floor), and exemptionLate late requests in them.
	exemptionSteps = 10
	exemptionLate  = 5
	// The first exemption lasts for firstBackoff. Each further one lasts four times as long, up to maxBackoff.
	firstBackoff = time.Minute
	maxBackoff   = 16 * time.Minute
	// briefExemption replaces that duration for a tenant that has met the objective since its last exemption.
	// The cause of its late requests is new, and may end within seconds. The lower classes speed up during
	// an exemption and can themselves make the tenant late, which would hide its recovery.
	briefExemption = 3 * time.Second
	// ignoredBaseline is the baseline from which a tenant's requests are ignored altogether.
	ignoredBaseline = 0.1
	// decay is the share of Controller.recent that remains after a qos.ReportInterval.
	decay = 0.98
)

// tally counts requests of the protected class.
type tally struct {
	requests float64
	// late counts the requests that were late by any clock.
	late float64
	// serverLate counts those that were late by a server's clock.
	serverLate float64
}

func (t *tally) add(other tally) {
	t.requests += other.requests
	t.late += other.late
	t.serverLate += other.serverLate
}

func (t tally) lateShare() float64 { return t.late / max(1, t.requests) }

// tenant is a user of the protected class.
//
// If a tenant's requests are still late with every class at its floor, the cause lies elsewhere, for example in
// a slow client. The controller then exempts the tenant: for a while, it accepts that share of late
// requests as the tenant's baseline. Exemptions are per tenant, so that one with a slow client neither
// keeps the lower classes slowed nor ends the protection of the other tenants.
type tenant struct {
	lastReport time.Duration
	// thisStep counts its requests since the last step.
	thisStep tally
	// timelyRun counts its requests since the last step that had a late one.
	timelyRun float64

	// trial counts its requests while every class is at its floor, and trialSteps the steps. They are the
	// evidence for an exemption.
	trial      tally
	trialSteps int

	// baseline is the share of late requests that slowing cannot remove. It is 0 without an exemption.
	baseline float64
	// exemptionEnd is when the last exemption expires, and backoff is the duration of the last one that was
	// not brief.
	exemptionEnd, backoff time.Duration
	// keptObjective says that its timelyRun has exceeded minTimelyRun since that exemption.
	keptObjective bool
}

// ignored reports whether so many of the tenant's requests are late regardless of slowing that they say
// nothing about the ceilings.
func (t *tenant) ignored() bool { return t.baseline >= ignoredBaseline }

// outOfReach reports whether the tenant misses the objective however far the lower classes are slowed.
func (t *tenant) outOfReach() bool { return t.baseline >= allowed }

// budget returns the share of late requests to steer to. It lies above the baseline, so that the lower
// classes are slowed only as far as that helps.
func (t *tenant) budget() float64 {
	switch {
	case t.baseline == 0:
		return budget
	case !t.outOfReach():
		return allowed
	}
	return 2*t.baseline + allowed
}

// updateExemption grants or ends the exemption at the end of a step. atFloor says that no class could be
// slowed further during that step.
func (t *tenant) updateExemption(now time.Duration, atFloor bool) {
	if now-t.lastReport <= reportTTL { // An inactive tenant keeps its exemption.
		t.timelyRun = extendTimelyRun(t.timelyRun, t.thisStep, 1)
	}
	t.keptObjective = t.keptObjective || t.timelyRun > minTimelyRun
	recovered := t.outOfReach() && t.timelyRun > minTimelyRun && !atFloor
	if now >= t.exemptionEnd || recovered {
		t.baseline = 0
	}
	if now > t.exemptionEnd+maxBackoff {
		t.backoff = 0
	}
	if !atFloor || t.ignored() {
		t.endTrial()
		return
	}

	t.trial.add(t.thisStep)
	t.trialSteps++
	if t.trialSteps < exemptionSteps || t.trial.late < exemptionLate {
		return
	}
	if share := t.trial.lateShare(); share > t.budget() {
		t.exempt(now, share)
	}
	t.endTrial()
}

// exempt starts an exemption. share is the share of late requests that slowing cannot remove.
func (t *tenant) exempt(now time.Duration, share float64) {
	t.baseline = share
	isNew := t.keptObjective && t.outOfReach()
	t.keptObjective = false
	if isNew {
		t.exemptionEnd = now + briefExemption
		return
	}
	t.backoff = min(max(firstBackoff, 4*t.backoff), maxBackoff)
	t.exemptionEnd = now + t.backoff
}

func (t *tenant) endTrial() {
	t.trial = tally{}
	t.trialSteps = 0
}

// endTenantSteps ends the step of each tenant, and returns the requests that count. If only ignored
// tenants are active, it releases all classes. settled says that the step ran with the current ceilings.
func (c *Controller) endTenantSteps(now time.Duration, settled bool) (sum sample) {
	atFloor := settled && c.exhausted()
	kept := math.Pow(decay, float64(now-c.lastStep)/float64(qos.ReportInterval))
	c.recent = tally{requests: c.recent.requests * kept, late: c.recent.late * kept}
	var anyIgnored, anyCounted bool
	// The order is fixed because it affects how the sums are rounded.
	for _, id := range slices.Sorted(maps.Keys(c.tenants)) {
		t := c.tenants[id]
		c.recent.add(t.thisStep)
		t.updateExemption(now, atFloor)
		idle := now - t.lastReport
		switch {
		case idle > maxBackoff:
			delete(c.tenants, id)
		case idle > reportTTL:
			// The tenant is inactive, but keeps its exemption in case it returns.
		case t.ignored():
			anyIgnored = true
		default:
			anyCounted = true
			sum.add(t.thisStep)
			sum.budgeted += t.budget() * t.thisStep.requests
		}
		t.thisStep = tally{}
	}
	if anyIgnored && !anyCounted {
		for _, cl := range c.lower {
			cl.release()
		}
	}
	return sum
}

// OutOfReach reports whether some active tenant misses the objective however far the lower classes are slowed.
func (c *Controller) OutOfReach() bool {
	for _, t := range c.tenants {
		active := c.lastStep-t.lastReport <= reportTTL
		if active && t.outOfReach() {
			return true
		}
	}
	return false
}

// Excused returns the exempted tenants, whose late requests slowing cannot prevent, in ascending order.
func (c *Controller) Excused() (list []layout.TenantID) {
	for id, t := range c.tenants {
		if t.baseline > 0 {
			list = append(list, id)
		}
	}
	slices.Sort(list)
	return list
}
