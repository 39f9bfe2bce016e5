package qos

import "time"

// ReportInterval is how often a chunk server reports the latency of classes with an enforced objective.
const ReportInterval = 200 * time.Millisecond

// minWork is the minimum work of a request. Below it, the cost of a request hardly depends on its size.
const minWork = 16 << 10

// Work reduces bytes and operations to one number, in bytes.
func Work(r Rate) int64 { return max(r.Bytes, r.Ops*minWork) }

const (
	// AllowedLate is the fraction of requests that may be late under an objective.
	AllowedLate = 0.01
	// MinCeiling is the lowest ceiling for each tenant of a slowed class on one device, in work per second.
	MinCeiling = 4 << 20
	// MaxSlowdown is the largest factor by which a class is slowed.
	MaxSlowdown = 32
	// MaxUnconfirmedSlowdown replaces MaxSlowdown while the evidence is weak, so that a wrong decision cannot stall a cell.
	MaxUnconfirmedSlowdown = 4

	// writeBurden is how many times more a written byte delays other requests than a read byte does.
	// Writing takes about that much more CPU time, and the drive must also flush it.
	writeBurden = 4
	// A class is too small to be the cause of late requests if another one has this many times its burden.
	insignificant = 8
)

// Load is the rate at which a class uses the devices, in work per second.
type Load struct {
	// Work is the sum over all tenants and devices.
	Work int64
	// Busiest is the highest rate of one tenant on one device, which is what a ceiling limits.
	Busiest int64
	// Throttled says that requests have waited for a ceiling or a limit.
	Throttled bool
	// Written is the part of Work that is written.
	Written int64
}

// Plus returns the load of two sets of devices together.
func (l Load) Plus(other Load) Load {
	return Load{l.Work + other.Work, max(l.Busiest, other.Busiest), l.Throttled || other.Throttled, l.Written + other.Written}
}

// Burden estimates how much the load delays other requests.
func (l Load) Burden() int64 { return l.Work + (writeBurden-1)*l.Written }

// Matters reports whether the load may be the cause of late requests, given the largest burden of any class.
func (l Load) Matters(largest int64) bool { return l.Burden()*insignificant >= largest }

// The states of an enforced objective.
const (
	Idle       = "idle"     // its class is not in use
	Watching   = "watching" // no class is slowed
	Slowing    = "slowing"
	OutOfReach = "out-of-reach" // slowing other classes does not meet the objective
)

// DefaultObjective returns the objective that the class inference has in a new cell.
func DefaultObjective() SLO { return SLO{P99: 5 * time.Millisecond, Bytes: 64 << 10, Enforce: true} }
