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

// SLO is what a class's users are promised: 99 of 100 requests of at most so many
// bytes take no longer. The zero value promises nothing.
type SLO struct {
	P99     time.Duration
	Bytes   int64 // 0: of any size
	Enforce bool  // classes of lower weight are slowed to keep it
}

// Check refuses what can't be meant. Errors: InvalidArgument.
func (s SLO) Check() error {
	switch {
	case s == SLO{}:
		return nil
	case s.P99 == 0 && s.Enforce:
		return refuse("there is no latency objective to enforce").WithHint("give one, such as --slo 2ms")
	case s.P99 < MinSLO || s.P99 > MaxSLO:
		return refuse("latency objective %v, want %v to %v", s.P99, MinSLO, MaxSLO)
	case s.Bytes < 0 || s.Bytes > MaxSLOBytes:
		return refuse("objective for requests of %s, want 0 (all) to %s", sizeText(s.Bytes), sizeText(MaxSLOBytes))
	}
	return nil
}

// MinLimitBytes is the least limit of a whole cell. Below it work would hang rather
// than go slowly: one piece of 256 KiB takes a second.
const MinLimitBytes = 256 << 10

// CheckLimit refuses a limit that holds work up for ever, or that the reservation is a way
// past. It is asked for changes that people make; a device's part of a limit, and what is
// on record, may be less. Errors: InvalidArgument.
func (p Params) CheckLimit() error {
	if p.Limit.Bytes > 0 && p.Limit.Bytes < MinLimitBytes {
		return refuse("limit of %s, want at least %s", BytesText(p.Limit.Bytes), BytesText(MinLimitBytes)).WithHint("use 0 for no limit")
	}
	return p.Reservation.CheckUnits(p.Limit)
}

// CheckUnits refuses a reservation that leaves out a unit which is limited. What is
// reserved is served before a limit is looked at, and operations alone may be of any
// size, bytes alone in any number of operations. Error: InvalidArgument.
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

// Class is a class as the cell has it.
type Class struct {
	Number layout.Class // 1 to 255
	Name   string
	Params Params
	SLO    SLO
	DSCP   int64 // marks the packets of the class's data connections; 0: unmarked
}

// Check refuses a class that can't be meant. Errors: InvalidArgument.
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

// Builtin gives the classes that every cell has, as they are while nobody changed
// them.
func Builtin() (list []Class) {
	for n := layout.ClassInference; n <= layout.ClassBackground; n++ {
		list = append(list, Class{Number: n, Name: n.String(), Params: Defaults(n)})
	}
	return list
}

// IsBuiltin tells whether a class is one that can't be removed.
func IsBuiltin(n layout.Class) bool {
	return n >= layout.ClassInference && n <= layout.ClassBackground
}
