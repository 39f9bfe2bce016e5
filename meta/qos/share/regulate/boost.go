package regulate

import "math"

const (
	boostGain = 0.8
	// A flow that uses less than idleBelow of its reservation loses its Boost, so that its next burst does not
	// begin with several times the reservation.
	idleBelow = 0.02
)

// Boost is the minimum fraction of a reservation that every device grants, regardless of its demand-based
// share.
type Boost float64

// Next returns the Boost after a step. The usage is a fraction of the reservation, and Throttled means that
// requests were queued.
func (b Boost) Next(u Usage) Boost {
	fraction := float64(b)
	switch {
	case u.Total < idleBelow && !u.Throttled, u.Total == 0:
		return 0
	case u.Total > 1:
		fraction *= math.Pow(1/u.Total, boostGain)
	case u.Throttled && b == 0:
		fraction = u.Busiest / u.Total
	case u.Throttled:
		fraction *= math.Pow(min(1/u.Total, 2), boostGain)
	default:
		fraction *= decay
	}
	if fraction < u.Busiest/u.Total/16 { // the demand-based shares are enough
		return 0
	}
	return Boost(min(fraction, 1))
}
