package catalog

import (
	"math"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// FirstAddedClass is the lowest number of an added class.
const FirstAddedClass layout.Class = 16

// ClassRecord is a class in the form that commands and snapshots carry.
type ClassRecord struct {
	Number        layout.Class `cbor:"1,keyasint,omitempty"`
	Name          string       `cbor:"2,keyasint"`
	ReservedBytes int64        `cbor:"3,keyasint,omitempty"` // per second, cell-wide
	ReservedOps   int64        `cbor:"4,keyasint,omitempty"`
	LimitBytes    int64        `cbor:"5,keyasint,omitempty"`
	LimitOps      int64        `cbor:"6,keyasint,omitempty"`
	Weight        int64        `cbor:"7,keyasint,omitempty"`
	TargetNs      int64        `cbor:"8,keyasint,omitempty"`
	SLONs         int64        `cbor:"9,keyasint,omitempty"`
	SLOBytes      int64        `cbor:"10,keyasint,omitempty"`
	Changed       uint64       `cbor:"11,keyasint,omitempty"` // log index of its last change; 0 means an unchanged built-in
	DSCP          int64        `cbor:"12,keyasint,omitempty" since:"9"`
	Enforce       bool         `cbor:"13,keyasint,omitempty" since:"10"`
}

// RecordOf returns a class's record; Changed stays 0.
func RecordOf(c qos.Class) ClassRecord {
	return ClassRecord{Number: c.Number, Name: c.Name, ReservedBytes: c.Params.Reservation.Bytes, ReservedOps: c.Params.Reservation.Ops,
		LimitBytes: c.Params.Limit.Bytes, LimitOps: c.Params.Limit.Ops, Weight: int64(c.Params.Weight), TargetNs: int64(c.Params.Target),
		SLONs: int64(c.SLO.P99), SLOBytes: c.SLO.Bytes, DSCP: c.DSCP, Enforce: c.SLO.Enforce}
}

// Reserved returns the class's own reservation, which excludes those of its jobs.
func (r ClassRecord) Reserved() qos.Rate { return qos.Rate{Bytes: r.ReservedBytes, Ops: r.ReservedOps} }

// Class returns the class of a record.
func (r ClassRecord) Class() qos.Class {
	weight := int(min(max(r.Weight, math.MinInt32), math.MaxInt32)) // clamp, so that overflow cannot make it valid
	return qos.Class{Number: r.Number, Name: r.Name, DSCP: r.DSCP, SLO: qos.SLO{P99: time.Duration(r.SLONs), Bytes: r.SLOBytes, Enforce: r.Enforce},
		Params: qos.Params{Reservation: qos.Rate{Bytes: r.ReservedBytes, Ops: r.ReservedOps}, Limit: qos.Rate{Bytes: r.LimitBytes, Ops: r.LimitOps},
			Weight: weight, Target: time.Duration(r.TargetNs)}}
}

// UnknownClass returns the error for a name that no class has.
func UnknownClass(op, name string) error {
	return errs.New(errs.NotFound, op, "there is no class of that name (%s)", name).WithHint("`strake class ls` lists them")
}

// ClassTable lists the added and modified classes by number. Views share it, so it is never modified in place.
type ClassTable []ClassRecord

// All returns every class by number, including unmodified built-in ones.
func (list ClassTable) All() []ClassRecord {
	out := slices.Clone(list)
	for _, b := range qos.Builtin() {
		if _, changed := list.ByNumber(b.Number); !changed {
			out = append(out, RecordOf(b))
		}
	}
	slices.SortFunc(out, func(a, b ClassRecord) int { return int(a.Number) - int(b.Number) })
	return out
}

func (list ClassTable) ByNumber(n layout.Class) (ClassRecord, bool) {
	i := slices.IndexFunc(list, func(c ClassRecord) bool { return c.Number == n })
	if i < 0 {
		return ClassRecord{}, false
	}
	return list[i], true
}

// ByName finds a class, built in or not.
func (list ClassTable) ByName(name string) (ClassRecord, bool) {
	all := list.All()
	i := slices.IndexFunc(all, func(c ClassRecord) bool { return c.Name == name })
	if i < 0 {
		return ClassRecord{}, false
	}
	return all[i], true
}

// Reserved sums the classes' own reservations. Unmodified built-in classes have none.
func (list ClassTable) Reserved() (sum qos.Rate) {
	for _, c := range list {
		sum = sum.Plus(c.Reserved())
	}
	return sum
}

// FreeNumber returns the first free number after last, wrapping around. This delays reuse, because handles
// and caches may still have the number of a removed class.
func (list ClassTable) FreeNumber(last layout.Class) (layout.Class, error) {
	all := list.All()
	if len(all) >= qos.MaxClasses {
		return 0, errs.New(errs.Overloaded, "add class", "there are %d classes", len(all)).WithHint("remove an unused one")
	}
	next := func(n layout.Class) layout.Class { return max(n+1, FirstAddedClass) } // 255 wraps to FirstAddedClass
	n := next(last)
	for slices.ContainsFunc(all, func(c ClassRecord) bool { return c.Number == n }) {
		n = next(n)
	}
	return n, nil
}

// Check verifies invariant I11 (see doc.go) for the classes.
func (list ClassTable) Check() error {
	names := map[string]bool{}
	last := layout.Class(0)
	for _, c := range list {
		if c.Class().Check() != nil || c.Number <= last || c.Changed == 0 || !qos.IsBuiltin(c.Number) && c.Number < FirstAddedClass ||
			qos.IsBuiltin(c.Number) && c.Name != c.Number.String() {
			return errs.New(errs.Internal, "check classes", "I11: class %d %q after %d, changed at %d", c.Number, c.Name, last, c.Changed)
		}
		last = c.Number
	}
	for _, c := range list.All() {
		if names[c.Name] {
			return errs.New(errs.Internal, "check classes", "I11: two classes are called %s", c.Name)
		}
		names[c.Name] = true
	}
	return nil
}
