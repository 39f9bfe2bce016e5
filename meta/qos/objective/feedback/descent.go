package feedback

import "time"

// A mild miss of the objective lowers a ceiling step by step, which is called a descent. If the class did
// not cause the miss, the descent would continue to the floor, and waste nearly all of the class's
// bandwidth. So the controller compares the late requests at the higher and at the lower ceiling. If the
// descent has not helped, it restores the ceiling, and exempts the class from further cuts for as long as
// the miss stays mild.

const (
	// mild is the highest late share of a mild miss. A worse miss drives the ceiling to the floor quickly,
	// where the controller exempts the tenant if it is still late (see type tenant).
	mild = 2 * allowed
	// steepExcess is the excess above which a sustained miss immediately counts as not mild.
	steepExcess = 1.5
	// Requests count as being at the lower ceiling once the ceiling is below lowerAt times the rate at
	// which the descent began. The descent is evaluated once the ceiling is at most evaluateAt times that rate.
	lowerAt    = 0.75
	evaluateAt = 0.65
	// minLateToCompare is how many late requests at the lower ceiling are needed to evaluate a descent.
	minLateToCompare = 6
	// minLateToClassify is how many late requests are enough to tell whether a miss is mild.
	minLateToClassify = 24
	// A descent has helped if no more than this fraction of the late share remains.
	helpful = 0.5
	// descentBackoff is the delay before a descent that did not help may be repeated.
	descentBackoff = 4 * time.Minute
)

// descent tracks the effect of slowing a class, since a mild miss began to slow it. It is zero if the miss
// is worse than mild.
type descent struct {
	// from is the rate at which the descent began, or 0.
	from int64
	// higher counts the requests while the ceiling was above lowerAt times from, and lower counts the others.
	higher, lower tally
	// Before backoffUntil, a mild miss does not lower the ceiling below from.
	backoffUntil time.Duration
}

// softFloor returns the lowest ceiling that a mild miss may give the class, or 0.
func (d *descent) softFloor(now time.Duration) int64 {
	if now < d.backoffUntil {
		return d.from
	}
	return 0
}

// evaluateDescent adds the requests of a step in which the class has had a ceiling, and restores the
// original ceiling if the descent has not helped.
func (cl *class) evaluateDescent(now time.Duration, requests tally) {
	d := &cl.descent
	if d.from == 0 {
		return
	}
	if float64(cl.Work) > lowerAt*float64(d.from) {
		d.higher.add(requests)
	} else {
		d.lower.add(requests)
	}
	canEvaluate := float64(cl.Work) <= evaluateAt*float64(d.from) && d.lower.late >= minLateToCompare
	higher, lower := d.higher.lateShare(), d.lower.lateShare()
	notMild := (d.higher.late >= minLateToClassify && higher > mild) || (d.lower.late >= minLateToClassify && lower > mild)
	classifiedInBackoff := d.higher.late >= minLateToClassify && now < d.backoffUntil
	didNotHelp := canEvaluate && lower <= mild && lower > max(budget, helpful*min(higher, allowed))
	switch {
	case notMild:
		*d = descent{}
	case classifiedInBackoff:
		d.higher = tally{}
	case didNotHelp:
		cl.Work = d.from
		*d = descent{from: d.from, backoffUntil: now + descentBackoff}
	}
}
