package protect

import "strake/internal/qos"

const (
	// firstAllowance is the initial rate limit (see allowance) of a class that has never run alongside the
	// protected class on this server. It is a hundredth of a fast drive's throughput.
	firstAllowance = 4 * qos.MinCeiling
	// maxAllowance exceeds the rate of any device, and keeps a growing allowance from overflowing.
	maxAllowance = 1 << 40
)

// rate is the work per second that each tenant of a class may do on each device. Work is measured in bytes,
// with a minimum for each request; see qos.Work.
type rate struct {
	work int64
	// writes is the rate for writing, which is at most work. It is separate because a harmless read rate,
	// as when a checkpoint is loaded, does not show that writes at that rate are harmless.
	writes int64
}

// allowance is the rate limit that this server's controller (see guard) imposes on a class, to protect
// another class's latency.
type allowance struct {
	rate
	// busiest is the highest rate at which the class was seen.
	busiest int64
}

func (a *allowance) floor(maxSlowdown int64) int64 { return max(qos.MinCeiling, a.busiest/maxSlowdown) }

// observe updates the class's peak rate, and keeps the allowance at or above its floor. The floor is the
// peak rate divided by maxSlowdown, but at least qos.MinCeiling.
func (a *allowance) observe(load qos.Load, maxSlowdown int64) {
	a.busiest = max(a.busiest, load.Busiest)
	a.work = max(a.work, a.floor(maxSlowdown))
	a.writes = max(a.writes, a.floor(maxSlowdown))
}

// admit raises the allowance to accommodate a load that is already running.
func (a *allowance) admit(load qos.Load) {
	a.work = max(a.work, 2*load.Busiest)
	a.writes = max(a.writes, 2*min(load.Busiest, load.Written))
}

// grow raises the rates that a load uses, up to the leader's ceiling. The read rate doubles. Writes need
// more care, because the scheduler cannot move a read ahead of writes that the drive has already buffered.
// The write rate grows only by the rate that was actually used, because a short burst overlaps too few
// requests to show its effect. Unless the objective is met with headroom, it grows by only an eighth of
// that amount.
func (a *allowance) grow(load qos.Load, ceiling int64, hasHeadroom bool) {
	if load.Work > load.Written && a.work < ceiling {
		a.work = min(2*a.work, maxAllowance)
	}
	if load.Written > 0 {
		growth := min(a.writes, load.Busiest, load.Written)
		if !hasHeadroom {
			growth /= 8
		}
		a.writes = min(a.writes+growth, ceiling)
		a.work = max(a.work, a.writes)
	}
}

// reduceWriteRate lowers the write rate of a throttled load by up to a quarter. The first late request is the
// only warning before a drive's buffer is full. The reduction is proportional to the excess of late
// requests, so the few late requests that the objective allows cost little throughput.
func (a *allowance) reduceWriteRate(load qos.Load, excess float64, maxSlowdown int64) {
	if load.Throttled && load.Written > 0 {
		reduction := int64(float64(a.writes) * min(excess/3, 0.25))
		a.writes = max(a.writes-reduction, a.floor(maxSlowdown))
	}
}

// halve slows a load to half of its rate.
func (a *allowance) halve(load qos.Load, maxSlowdown int64) {
	level := load.Busiest
	if load.Throttled && 2*load.Written > load.Work {
		// Writes arrive in bursts that run at the full allowance, however low their mean rate is. So halve
		// the allowance rather than the mean rate, but start from at most four times the mean.
		level = min(a.writes, 4*load.Busiest)
	}
	a.work = max(min(a.work, level)/2, a.floor(maxSlowdown))
	a.writes = min(a.writes, a.work)
}
