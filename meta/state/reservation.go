package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
)

// Reserve reserves bandwidth for a job. If the job already has a reservation, an identical request succeeds
// regardless of its command ID, and a different one is a conflict. The capacity is the leader's measurement,
// minus one server. The sum of all job and class reservations may not exceed it.
type Reserve struct {
	ID            CommandID   `cbor:"1,keyasint,omitempty"`
	Reservation   Reservation `cbor:"2,keyasint"`
	CapacityBytes int64       `cbor:"3,keyasint,omitempty"` // set by the leader
	CapacityOps   int64       `cbor:"4,keyasint,omitempty"`
	// Joint means that bytes and operations share device time (qos.Part), and that class reservations count.
	// Commands from older releases lack it, and are still applied by their own rule: only jobs count, and
	// bytes and operations are checked separately.
	Joint bool `cbor:"5,keyasint,omitempty" since:"3"`
}

// RenewReservation restarts a reservation's TTL. A TTLNs of 0 keeps the current duration.
type RenewReservation struct {
	ID    CommandID `cbor:"1,keyasint"`
	Job   string    `cbor:"2,keyasint"`
	TTLNs int64     `cbor:"3,keyasint,omitempty"`
}

// EndReservation releases a job's reservation. If Renewed is set, the command is an expiry, and is refused if
// the reservation has been renewed since that log index.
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

// repeats reports whether the job already has exactly this reservation. A different one is a conflict.
func (c Reserve) repeats(t *catalog.Tables) (bool, error) {
	was, ok := t.Reservations.Of(c.Reservation.Job)
	if !ok {
		return false, nil
	}
	want := c.Reservation
	want.ID, want.Renewed = was.ID, was.Renewed
	if was != want {
		var parts []string
		for _, part := range was.ByClass() {
			class, _ := t.Class(part.Class)
			parts = append(parts, part.Rate().String()+" in class "+class.Name)
		}
		return false, errs.New(errs.Conflict, "reserve for job "+want.Job, "it has %s of tenant %s for %v", strings.Join(parts, " and "), cmp.Or(was.Tenant, layout.DefaultTenant), time.Duration(was.TTLNs)).
			WithHint("`strake reserve rm %s` ends that one; `strake reserve renew` extends its TTL", want.Job)
	}
	return true, nil
}

// admit returns NoSpace if the reservation exceeds the unreserved capacity.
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

// admitted returns NoSpace unless want and reserved together fit in capacity.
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

// CheckReserve does the validation of c that needs no state. Errors: InvalidArgument.
func CheckReserve(c Reserve) error { return c.check() }
