package state

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
)

// Reserve keeps bandwidth for a job, or with Renew begins its time anew. An equal
// repeat for the same job is a success whatever the command id, an unequal one a
// conflict. Capacity is what the leader measured, less one server; the sum of all
// reservations, those of classes among them, may not exceed it.
type Reserve struct {
	ID            CommandID   `cbor:"1,keyasint,omitempty"`
	Reservation   Reservation `cbor:"2,keyasint"`
	CapacityBytes int64       `cbor:"3,keyasint,omitempty"` // the leader's part
	CapacityOps   int64       `cbor:"4,keyasint,omitempty"`
	// Joint: bytes and operations take the devices' time from each other (qos.Part),
	// and classes' reservations count. Older programs' commands, which counted jobs'
	// bytes and operations apart, are applied as they were.
	Joint bool `cbor:"5,keyasint,omitempty" since:"3"`
}

// RenewReservation begins a reservation's time anew; a TTL of 0 keeps the one it has.
type RenewReservation struct {
	ID    CommandID `cbor:"1,keyasint"`
	Job   string    `cbor:"2,keyasint"`
	TTLNs int64     `cbor:"3,keyasint,omitempty"`
}

// EndReservation gives a job's reservation back. With Renewed set it is its
// expiry: refused when it was renewed since.
type EndReservation struct {
	ID      CommandID `cbor:"1,keyasint,omitempty"`
	Job     string    `cbor:"2,keyasint"`
	Renewed uint64    `cbor:"3,keyasint,omitempty"`
}

func (c Reserve) check() error { return catalog.CheckRequested(c.Reservation) }

func (c Reserve) apply(t *machine, r *Result) error {
	op, want := "reserve for job "+c.Reservation.Job, c.Reservation
	if repeat, err := c.repeats(t.Tables); repeat || err != nil {
		r.Repeat = repeat
		return err
	}
	if err := t.CheckClass(op, want.Class); err != nil {
		return err
	}
	if len(t.Reservations) >= MaxReservations {
		return errs.New(errs.Overloaded, op, "there are %d reservations", len(t.Reservations)).WithHint("remove unused ones")
	}
	if err := c.admit(t, op); err != nil {
		return err
	}
	t.Last.Reservation++
	want.ID, want.Renewed = t.Last.Reservation, t.Applied
	t.SetReservations(append(slices.Clone(t.Reservations), want))
	r.emit(ReservationMade{Job: want.Job})
	return nil
}

// repeats tells whether the job has exactly this reservation; with other figures it is
// a conflict.
func (c Reserve) repeats(t *catalog.Tables) (bool, error) {
	was, ok := t.Reservations.Of(c.Reservation.Job)
	if !ok {
		return false, nil
	}
	want := c.Reservation
	want.ID, want.Renewed = was.ID, was.Renewed
	if was != want {
		class, _ := t.Class(was.Class)
		return false, errs.New(errs.Conflict, "reserve for job "+want.Job, "it has %v in class %s of tenant %s for %v", was.Rate(), class.Name, cmp.Or(was.Tenant, layout.DefaultTenant), time.Duration(was.TTLNs)).
			WithHint("`strake reserve rm %s` ends that one; `strake reserve renew` extends its TTL", want.Job)
	}
	return true, nil
}

// admitResume refuses what does not fit beside what is reserved. Error: NoSpace.
func (c Reserve) admit(t *machine, op string) error {
	capacity, want := qos.Rate{Bytes: c.CapacityBytes, Ops: c.CapacityOps}, c.Reservation.Rate()
	if c.Joint {
		return admitted(op, want, capacity, t.ReservedIn(c.Reservation.Tier))
	}
	sum := t.Reservations.Sum()
	if want.Bytes > 0 && sum.Bytes+want.Bytes > capacity.Bytes || want.Ops > 0 && sum.Ops+want.Ops > capacity.Ops {
		return short(op, want, capacity, qos.Rate{Bytes: max(0, capacity.Bytes-sum.Bytes), Ops: max(0, capacity.Ops-sum.Ops)})
	}
	return nil
}

// admitted refuses what does not fit beside what is reserved.
func admitted(op string, want, capacity, reserved qos.Rate) error {
	if qos.Short(want, capacity, reserved).IsZero() {
		return nil
	}
	return short(op, want, capacity, qos.Free(capacity, reserved))
}

func short(op string, want, capacity, free qos.Rate) error {
	return errs.New(errs.NoSpace, op, "%v are requested, %s are free of the cell's %s without its largest server", want, free.Either(), capacity.Either()).
		WithHint("`strake reserve create --dry-run` shows when more is expected")
}

func (c RenewReservation) check() error {
	if c.TTLNs != 0 {
		if err := catalog.CheckTTL("renew reservation", c.TTLNs); err != nil {
			return err
		}
	}
	return catalog.CheckJob(c.Job)
}

func (c RenewReservation) apply(t *machine, r *Result) error {
	was, ok := t.Reservations.Of(c.Job)
	if !ok {
		return catalog.NoReservation("renew reservation", c.Job)
	}
	was.Renewed, was.TTLNs = t.Applied, cmp.Or(c.TTLNs, was.TTLNs)
	t.SetReservations(append(t.Reservations.Without(c.Job), was))
	r.emit(ReservationRenewed{Job: c.Job})
	return nil
}

func (c EndReservation) check() error { return catalog.CheckJob(c.Job) }

func (c EndReservation) apply(t *machine, r *Result) error {
	was, ok := t.Reservations.Of(c.Job)
	switch {
	case !ok:
		return catalog.NoReservation("end reservation", c.Job)
	case c.Renewed != 0 && c.Renewed != was.Renewed:
		return errs.New(errs.Conflict, "end reservation", "job %s was renewed at log index %d, after %d", c.Job, was.Renewed, c.Renewed)
	}
	t.SetReservations(t.Reservations.Without(c.Job))
	r.emit(ReservationEnded{Job: c.Job, Expired: c.Renewed != 0})
	return nil
}

// CheckReserve is what Reserve refuses whatever the state. Errors: InvalidArgument.
func CheckReserve(c Reserve) error { return c.check() }
