package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
	"strake/meta/state/internal/codec"
)

// SetClass replaces a class. With Add it creates one, which gets the next free number. Seen is the Changed
// value that the caller read, and any change since then is a conflict. The capacity is as in Reserve: a
// larger class reservation must pass the same admission check as a job's. Commands from older releases carry
// no capacity and skip that check.
type SetClass struct {
	ID            CommandID   `cbor:"1,keyasint"`
	Class         ClassRecord `cbor:"2,keyasint"`
	Add           bool        `cbor:"3,keyasint,omitempty"`
	Seen          uint64      `cbor:"4,keyasint,omitempty"`
	CapacityBytes int64       `cbor:"5,keyasint,omitempty" since:"3"` // set by the leader
	CapacityOps   int64       `cbor:"6,keyasint,omitempty" since:"3"`
}

// RemoveClass removes a class that is not built in. No volume or reservation may be using it.
type RemoveClass struct {
	ID   CommandID `cbor:"1,keyasint"`
	Name string    `cbor:"2,keyasint"`
}

// since returns 3 for Add. Version 3 assigns class numbers cyclically, so it stores the last one assigned.
func (c SetClass) since() uint32 {
	if c.Add {
		return 3
	}
	return codec.FirstVersion
}

func (c SetClass) check() error {
	class := c.Class.Class()
	if c.Add {
		if c.Class.Number != 0 {
			return errs.New(errs.InvalidArgument, "add class "+c.Class.Name, "number %d cannot be set by the caller", c.Class.Number)
		}
		class.Number = catalog.FirstAddedClass
	}
	if c.Class.Changed != 0 {
		return errs.New(errs.InvalidArgument, "set class "+c.Class.Name, "the time of a change cannot be set by the caller")
	}
	return errs.As(class.Check(), errs.InvalidArgument, "set class %s", c.Class.Name)
}

func (c SetClass) apply(t *machine, r *Result) error {
	op := "set class " + c.Class.Name
	was, known := t.Classes.ByName(c.Class.Name)
	added := false
	switch {
	case c.Add && known:
		return errs.New(errs.AlreadyExists, "add class "+c.Class.Name, "a class of that name exists").WithHint("`strake class set %s` changes it", was.Name)
	case c.Add:
		number, err := t.Classes.FreeNumber(t.Last.Class)
		if err != nil {
			return err
		}
		c.Class.Number, added = number, true
	case !known:
		return catalog.UnknownClass(op, c.Class.Name)
	case c.Class.Number != was.Number:
		return errs.New(errs.InvalidArgument, op, "it has number %d, not %d", was.Number, c.Class.Number)
	case c.Seen != was.Changed:
		return errs.New(errs.Conflict, op, "it was changed at log index %d, after %d", was.Changed, c.Seen).WithHint("read the class again and retry")
	}
	if err := c.admit(t, op, was.Reserved()); err != nil {
		return err
	}
	if added {
		t.Last.Class = c.Class.Number
	}
	c.Class.Changed = t.Applied
	t.SetClass(c.Class)
	r.emit(ClassChanged{Class: c.Class.Number, Name: c.Class.Name})
	return nil
}

// admit checks an increased reservation against the unreserved capacity. had is the current reservation.
func (c SetClass) admit(t *machine, op string, had qos.Rate) error {
	capacity, want := qos.Rate{Bytes: c.CapacityBytes, Ops: c.CapacityOps}, c.Class.Reserved()
	if capacity.IsZero() || want.Bytes <= had.Bytes && want.Ops <= had.Ops {
		return nil
	}
	others := t.ReservedIn(layout.Hot)
	others = qos.Rate{Bytes: others.Bytes - had.Bytes, Ops: others.Ops - had.Ops}
	return admitted(op, want, capacity, others)
}

func (c RemoveClass) check() error {
	return errs.As(layout.CheckName("class", c.Name), errs.InvalidArgument, "remove class")
}

func (c RemoveClass) apply(t *machine, r *Result) error {
	op := "remove class " + c.Name
	was, ok := t.Classes.ByName(c.Name)
	switch {
	case !ok:
		return catalog.UnknownClass(op, c.Name)
	case qos.IsBuiltin(was.Number):
		return errs.New(errs.InvalidArgument, op, "it is built in").WithHint("`strake class set %s` changes it", c.Name)
	}
	var user *Volume
	t.Volumes.Scan(func(_ layout.VolumeID, v *Volume) bool {
		if v.Class == was.Number && !v.Purged {
			user = v
		}
		return user == nil
	})
	if user != nil {
		return errs.New(errs.Busy, op, "it is the default of volume %s", user.FullName()).WithHint("first give its volumes another class (`strake volume set --class`), or remove them permanently (--now)")
	}
	for _, res := range t.Reservations {
		if res.Class == was.Number {
			return errs.New(errs.Busy, op, "job %s has a reservation in it", res.Job).WithHint("`strake reserve rm %s` ends it", res.Job)
		}
	}
	t.Classes = slices.DeleteFunc(slices.Clone(t.Classes), func(c ClassRecord) bool { return c.Number == was.Number })
	t.QoSChanged = t.Applied
	r.emit(ClassRemoved{Class: was.Number, Name: c.Name})
	return nil
}
