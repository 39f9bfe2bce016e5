package qos

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// MaxClasses bounds the classes of a cell, the built-in ones included.
const MaxClasses = 64

// MaxDSCP is the largest differentiated services code point, which has six bits.
const MaxDSCP = 63

// Bounds of service level objectives.
const (
	MinSLO      = 10 * time.Microsecond
	MaxSLO      = time.Hour
	MaxSLOBytes = 16 << 20
)

// SLO is a class's latency objective: 99% of the requests of at most Bytes bytes take no longer than P99. The zero
// value sets no objective.
type SLO struct {
	P99     time.Duration
	Bytes   int64 // 0 means requests of any size
	Enforce bool  // classes of lower weight are slowed to meet the objective
}

// Check validates the objective. Errors: InvalidArgument.
func (s SLO) Check() error {
	switch {
	case s == SLO{}:
		return nil
	case s.P99 == 0 && s.Enforce:
		return refuse("there is no latency objective to enforce").WithHint("give one, such as --slo 2ms")
	case s.P99 < MinSLO || s.P99 > MaxSLO:
		return refuse("latency objective %v, want %v to %v", s.P99, MinSLO, MaxSLO)
	case s.Bytes < 0 || s.Bytes > MaxSLOBytes:
		return refuse("objective for requests of %s, want 0 (all) to %s", layout.RoundSizeText(s.Bytes), layout.RoundSizeText(MaxSLOBytes))
	}
	return nil
}

// MinLimitBytes is the smallest cell-wide limit, in bytes per second. Below it, work would appear to hang rather than
// run slowly: at this limit, one piece of 256 KiB already takes a second.
const MinLimitBytes = 256 << 10

// CheckLimit rejects a limit that would stall work, or that the reservation would bypass. It applies to changes that
// users request. A device's share of a limit, and a limit that is already stored, may be lower. Errors:
// InvalidArgument.
func (p Params) CheckLimit() error {
	if p.Limit.Bytes > 0 && p.Limit.Bytes < MinLimitBytes {
		return refuse("limit of %s, want at least %s", BytesText(p.Limit.Bytes), BytesText(MinLimitBytes)).WithHint("use 0 for no limit")
	}
	return p.Reservation.CheckUnits(p.Limit)
}

// CheckUnits rejects a reservation that omits a unit which is limited. Reserved work is served before the limit is
// checked. A reservation of only operations would thus allow any number of bytes, and one of only bytes any number of
// operations. Error: InvalidArgument.
func (r Rate) CheckUnits(limit Rate) error {
	const hint = "reserve both bytes and operations; whichever runs out first applies"
	switch {
	case r.Ops > 0 && r.Bytes == 0 && limit.Bytes > 0:
		return refuse("cannot reserve only operations with a limit of %s", BytesText(limit.Bytes)).WithHint(hint)
	case r.Bytes > 0 && r.Ops == 0 && limit.Ops > 0:
		return refuse("cannot reserve only bytes with a limit of %s", OpsText(limit.Ops)).WithHint(hint)
	}
	return nil
}

// Class is a class as the cell stores it.
type Class struct {
	Number layout.Class // 1 to 255
	Name   string
	Params Params
	SLO    SLO
	DSCP   int64 // marks the packets of the class's data connections; 0 means unmarked
}

// Check validates the class. Errors: InvalidArgument.
func (c Class) Check() error {
	if c.Number == layout.ClassDefault {
		return refuse("class number 0 is reserved for a volume's default class")
	}
	if err := layout.CheckName("class", c.Name); err != nil {
		return errs.As(err, errs.InvalidArgument, "")
	}
	if err := c.Params.Check(); err != nil {
		return err
	}
	if c.DSCP < 0 || c.DSCP > MaxDSCP {
		return refuse("DSCP %d, want 0 to %d", c.DSCP, MaxDSCP).WithHint("give the six-bit code point, not the whole type-of-service byte")
	}
	return c.SLO.Check()
}

// Builtin returns the classes that every cell has, with their default settings.
func Builtin() (list []Class) {
	for n := layout.ClassInference; n <= layout.ClassBackground; n++ {
		list = append(list, Class{Number: n, Name: n.String(), Params: Defaults(n)})
	}
	return list
}

// IsBuiltin reports whether a class is built in, and so cannot be removed.
func IsBuiltin(n layout.Class) bool {
	return n >= layout.ClassInference && n <= layout.ClassBackground
}
