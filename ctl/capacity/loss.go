package capacity

import "math"

const secondsPerYear = 365.25 * 24 * 3600

// Loss holds the probabilities that any data is lost.
type Loss struct {
	// PerYear is the probability of a loss within a year, if devices fail independently.
	PerYear float64 `json:"per_year"`
	// DevicesAtOnce and ServersAtOnce are the probabilities if m+1 random devices or servers fail together.
	DevicesAtOnce float64 `json:"devices_at_once"`
	ServersAtOnce float64 `json:"servers_at_once"`
}

// Copysets is the number of sets of k+m devices on which a new cell places segments.
func (c Cell) Copysets() float64 {
	return min(float64(c.permutations())*math.Ceil(c.devices()/c.width()), c.Segments())
}

// LossWhenNew returns the loss probabilities while all segments are on the first copysets.
func (c Cell) LossWhenNew() Loss { return c.loss(c.Copysets()) }

// LossWhenAged returns the loss probabilities once rebuilds and new devices have given
// each segment a set of devices of its own, which is the worst case.
func (c Cell) LossWhenAged() Loss { return c.loss(c.Segments()) }

func (c Cell) loss(copysets float64) Loss {
	fatal := float64(c.Geometry.M) + 1
	// covered is the fraction of all combinations of m+1 that lie in some copyset.
	covered := func(combinations float64) float64 {
		return -math.Expm1(copysets * math.Log1p(-min(1, choose(c.width(), fatal)/combinations)))
	}
	ofServers := choose(float64(c.Servers), fatal)
	ofDevices := ofServers * math.Pow(float64(c.Devices), fatal) // on distinct servers
	fatalSets := ofDevices * covered(ofDevices)
	window := (c.RebuildAfter.Seconds() + c.RebuildDevice().Seconds) / secondsPerYear
	return Loss{
		PerYear:       -math.Expm1(-fatalSets * overlapRate(int(fatal), c.FailureRate, window)),
		DevicesAtOnce: min(1, fatalSets/choose(c.devices(), fatal)),
		ServersAtOnce: covered(ofServers),
	}
}

// overlapRate returns the rate at which n given devices end up down at the same time: one of them fails
// while the others are within the window after their own failures.
func overlapRate(n int, failureRate, window float64) float64 {
	down := failureRate * window / (1 + failureRate*window)
	return float64(n) * failureRate * (1 - down) * math.Pow(down, float64(n-1))
}
