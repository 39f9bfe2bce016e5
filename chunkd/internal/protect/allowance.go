package protect

import "strake/internal/qos"

const (
	// firstAllowance is where a class starts that the server has never seen beside the protected one. It is a hundredth of
	// what a fast drive does.
	firstAllowance = 4 * qos.MinCeiling
	// maxAllowance is beyond any device, and keeps the growth from overflowing.
	maxAllowance = 1 << 40
)

// rate is the work a second that each tenant of a class may do on each device.
type rate struct {
	work int64
	// writes is the rate for writing, which is at most work. Loading a checkpoint says nothing about how fast one can be saved.
	writes int64
}

// allowance is the rate that a guard grants to a class.
type allowance struct {
	rate
	// busiest is the highest rate at which the class was seen.
	busiest int64
}

func (a *allowance) floor(maxSlowdown int64) int64 { return max(qos.MinCeiling, a.busiest/maxSlowdown) }

// observe keeps the allowance at or above the floor that a load implies.
func (a *allowance) observe(load qos.Load, maxSlowdown int64) {
	a.busiest = max(a.busiest, load.Busiest)
	a.work = max(a.work, a.floor(maxSlowdown))
	a.writes = max(a.writes, a.floor(maxSlowdown))
}

// admit makes room for a load that is already running.
func (a *allowance) admit(load qos.Load) {
	a.work = max(a.work, 2*load.Busiest)
	a.writes = max(a.writes, 2*min(load.Busiest, load.Written))
}

// grow raises the rates that a load uses, as far as the leader's ceiling. Reads double. Writes need more care, because the
// scheduler cannot put a read before those that a drive has buffered. They grow by the rate that was used, since few requests
// have met a short burst, and by only an eighth of that unless the objective has room.
func (a *allowance) grow(load qos.Load, ceiling int64, hasRoom bool) {
	if load.Work > load.Written && a.work < ceiling {
		a.work = min(2*a.work, maxAllowance)
	}
	if load.Written > 0 {
		growth := min(a.writes, load.Busiest, load.Written)
		if !hasRoom {
			growth /= 8
		}
		a.writes = min(a.writes+growth, ceiling)
		a.work = max(a.work, a.writes)
	}
}

// easeWrites takes up to a quarter off the rate of writes that wait for it. The first late request is the only warning
// before a drive's buffer is full. The cut follows the excess of late requests, so that those which the objective allows cost little.
func (a *allowance) easeWrites(load qos.Load, excess float64, maxSlowdown int64) {
	if load.Throttled && load.Written > 0 {
		cut := int64(float64(a.writes) * min(excess/3, 0.25))
		a.writes = max(a.writes-cut, a.floor(maxSlowdown))
	}
}

// halve slows a load to half of its rate.
func (a *allowance) halve(load qos.Load, maxSlowdown int64) {
	level := load.Busiest
	if load.Throttled && 2*load.Written > load.Work {
		// Writes reach a device in bursts, which run at the allowance however low their mean is.
		level = min(a.writes, 4*load.Busiest)
	}
	a.work = max(min(a.work, level)/2, a.floor(maxSlowdown))
	a.writes = min(a.writes, a.work)
}
