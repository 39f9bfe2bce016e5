package feedback

import "time"

// A mild miss lowers a ceiling step by step. If the class is not its cause, that would go on down to the floor, and cost nearly all
// of the class's bandwidth for nothing. So the controller compares the late requests at the higher and at the lower ceiling. If the
// descent has not helped, it restores the ceiling, and spares the class for as long as the miss stays mild.

const (
	// mild is the highest late share of a mild miss. A worse miss drives the ceiling to the floor quickly,
	// where the tenant gets its verdict.
	mild = 2 * allowed
	// steepExcess is the excess from which a miss that lasts is known at once not to be mild.
	steepExcess = 1.5
	// Requests count as being at the lower ceiling once the ceiling is below lowerAt times the rate at
	// which the descent began. The descent is evaluated from evaluateAt on.
	lowerAt    = 0.75
	evaluateAt = 0.65
	// comparedLate is how many late requests at the lower ceiling are needed to evaluate a descent.
	comparedLate = 6
	// reviewedLate is how many late requests are enough to tell whether a miss is mild.
	reviewedLate = 24
	// A descent has helped if no more than this part of the late share remains.
	helpful = 0.5
	// sparedFor is how long a descent that has not helped is not repeated.
	sparedFor = 4 * time.Minute
)

// descent is what has happened to a class since a mild miss began to slow it. It is zero if the miss was or became worse.
type descent struct {
	// from is the rate at which the descent began, or 0.
	from int64
	// higher counts the requests while the ceiling was above lowerAt times from, and lower counts the others.
	higher, lower tally
	// Before sparedUntil, a mild miss does not lower the ceiling below from.
	sparedUntil time.Duration
}

// softFloor returns the lowest ceiling that a mild miss may give the class, or 0.
func (d *descent) softFloor(now time.Duration) int64 {
	if now < d.sparedUntil {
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
	canEvaluate := float64(cl.Work) <= evaluateAt*float64(d.from) && d.lower.late >= comparedLate
	higher, lower := d.higher.lateShare(), d.lower.lateShare()
	notMild := (d.higher.late >= reviewedLate && higher > mild) || (d.lower.late >= reviewedLate && lower > mild)
	reviewedWhileSpared := d.higher.late >= reviewedLate && now < d.sparedUntil
	didNotHelp := canEvaluate && lower <= mild && lower > max(budget, helpful*min(higher, allowed))
	switch {
	case notMild:
		*d = descent{}
	case reviewedWhileSpared:
		d.higher = tally{}
	case didNotHelp:
		cl.Work = d.from
		*d = descent{from: d.from, sparedUntil: now + sparedFor}
	}
}
