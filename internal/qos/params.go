package qos

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Rate is an amount of work per second. A zero field means that the rate is not specified in that unit.
type Rate struct {
	Bytes int64
	Ops   int64
}

// IsZero reports whether the rate is specified in neither unit.
func (r Rate) IsZero() bool { return r == Rate{} }

// Params are the scheduling parameters of a class. The zero value means no reservation, no limit, the weight of the
// default class, and no latency target.
type Params struct {
	Reservation Rate
	Limit       Rate
	Weight      int           // share of the unreserved capacity, relative to the other weights
	Target      time.Duration // how long one request should take at the device while this class is in use
}

// These are the bounds of the parameters. A value beyond them is taken to be a mistake.
const (
	MaxWeight = 10000
	MaxBytes  = 1 << 50 // per second, cell-wide
	MaxOps    = 1e12    // per second, cell-wide
	MinTarget = 10 * time.Microsecond
	MaxTarget = 10 * time.Second

	// DefaultWeight is the weight of work whose class sets none.
	DefaultWeight = 100
)

// Check rejects parameters that are out of range or contradict each other. Errors: InvalidArgument, naming the value.
func (p Params) Check() error {
	for _, r := range []struct {
		name string
		rate Rate
	}{{"reservation", p.Reservation}, {"limit", p.Limit}} {
		if err := r.rate.check(r.name); err != nil {
			return err
		}
	}
	below := func(limit, reservation int64) bool { return limit > 0 && limit < reservation }
	switch {
	case below(p.Limit.Bytes, p.Reservation.Bytes) || below(p.Limit.Ops, p.Reservation.Ops):
		return refuse("limit of %v is below the reservation of %v", p.Limit, p.Reservation).WithHint("raise the limit, or use 0 for no limit")
	case p.Weight < 0 || p.Weight > MaxWeight:
		return refuse("weight %d, want 1 to %d", p.Weight, MaxWeight)
	case p.Target != 0 && (p.Target < MinTarget || p.Target > MaxTarget):
		return refuse("latency target %v, want %v to %v", p.Target, MinTarget, MaxTarget)
	}
	return nil
}

// check rejects a rate that is negative or too large.
func (r Rate) check(name string) error {
	switch {
	case r.Bytes < 0 || r.Ops < 0:
		return refuse("%s of %v is negative", name, r).WithHint("use 0 for no %s", name)
	case r.Bytes > MaxBytes || r.Ops > MaxOps:
		return refuse("%s of %v: want at most %v", name, r, Rate{MaxBytes, MaxOps})
	}
	return nil
}

func refuse(format string, args ...any) *errs.Error {
	return errs.New(errs.InvalidArgument, "", format, args...)
}

// Defaults returns the default parameters of a class.
func Defaults(class layout.Class) Params {
	switch class {
	case layout.ClassInference:
		return Params{Weight: 4 * DefaultWeight, Target: 500 * time.Microsecond}
	case layout.ClassCheckpoint:
		return Params{Weight: DefaultWeight / 2}
	case layout.ClassBackground:
		return Params{Weight: DefaultWeight / 10}
	}
	return Params{Weight: DefaultWeight}
}
