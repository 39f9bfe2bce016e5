// Package regulate makes a cell-wide limit or reservation accurate for any access pattern. It is pure.
//
// Dividing a limit by past demand starves a stream that moves on to other devices, and a shallow queue that
// uses only a few at a time. So every device gets the same fraction of the limit, whatever it served before,
// and a [Regulator] adjusts that fraction until the cell-wide rate matches the limit. The fractions add up to
// more than one, so a load that suddenly spreads exceeds its limit. It is then held below the limit until
// the excess is offset. A [Boost] does the same for a reservation that its demand-based shares do not deliver.
package regulate

import "math"

const (
	// gain is the part of an error that one step corrects. It is below one because reports lag.
	gain = 0.5
	// If the rate is at least farOver times the limit, one step corrects the whole error.
	farOver = 1.4
	// Debt is the excess traffic, measured in seconds of traffic at the limit. It is repaid over repayTime
	// seconds, during which the target rate stays at or above minGoal times the limit.
	maxDebt   = 30
	maxCredit = 0.2
	repayTime = 8
	minGoal   = 0.5
	// decay shrinks a fraction that is not needed, in each step.
	decay = 0.95
	// idleSteps is the number of steps without work after which a Regulator can be dropped.
	idleSteps = 3
)

// Usage is a flow's rate during one step, as a fraction of its limit.
type Usage struct {
	Total     float64
	Busiest   float64 // on one device
	Throttled bool    // on any device
	// Changed means that the limit is new or has changed, and that the rates are fractions of the higher of
	// the old and the new limit. They can then prove an excess, but not a shortfall.
	Changed bool
}

// Regulator finds the fraction for one flow. The zero value is ready.
type Regulator struct {
	Fraction float64 // 0 until the flow has been throttled
	debt     float64
	idle     int
	skip     bool // the next usage predates the last change
}

// Idle reports whether the flow has stopped, and has no debt.
func (r *Regulator) Idle() bool { return r.idle >= idleSteps && r.debt <= 0 }

// Step runs one control step. u is the usage over the given number of seconds, in a cell with the given
// number of devices.
func (r *Regulator) Step(u Usage, seconds float64, devices int) {
	r.idle++
	if u.Total > 0 {
		r.idle = 0
	}
	if u.Changed && (r.Fraction == 0 || u.Total <= 1) {
		return
	}
	if r.Fraction == 0 {
		if u.Throttled && u.Total > 0 {
			r.Fraction, r.skip = u.Busiest/u.Total, true
		}
		return
	}
	r.debt = min(max(r.debt+(u.Total-1)*seconds, -maxCredit), maxDebt)
	switch goal := max(1-r.debt/repayTime, minGoal); {
	case r.skip:
		r.skip = false
	case u.Total > farOver:
		r.Fraction, r.skip = min(r.Fraction, u.Busiest)*goal/u.Total, true
	case u.Throttled || u.Total > goal:
		r.Fraction *= math.Pow(goal/max(u.Total, goal/4), gain)
	default:
		r.Fraction = max(r.Fraction*decay, min(r.Fraction, 1/float64(devices)))
	}
	r.Fraction = min(max(r.Fraction, minGoal/float64(devices)), 1)
}
