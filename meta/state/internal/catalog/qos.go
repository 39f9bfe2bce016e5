package catalog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// SetClass puts a class's record.
func (t *Tables) SetClass(c ClassRecord) {
	list := slices.DeleteFunc(slices.Clone(t.Classes), func(old ClassRecord) bool { return old.Number == c.Number })
	list = append(list, c)
	slices.SortFunc(list, func(a, b ClassRecord) int { return int(a.Number) - int(b.Number) })
	t.Classes, t.QoSChanged = list, t.Applied
}

// CheckClass refuses an unknown class number. It accepts 0, which means the volume's default.
func (t *Tables) CheckClass(op string, n layout.Class) error {
	if _, ok := t.Class(n); ok || n == layout.ClassDefault {
		return nil
	}
	return errs.New(errs.NotFound, op, "there is no class %d", n).WithHint("`strake class ls` lists them")
}

// Classes returns every class by number.
func (v *View) Classes() []ClassRecord { return v.t.Classes.All() }

// ClassByName finds a class. Error: NotFound.
func (v *View) ClassByName(name string) (ClassRecord, error) {
	c, ok := v.t.Classes.ByName(strings.TrimSpace(name))
	if !ok {
		return c, UnknownClass("look up class "+name, name)
	}
	return c, nil
}

// ClassByNumber finds a class.
func (v *View) ClassByNumber(n layout.Class) (ClassRecord, bool) { return v.t.Class(n) }

// Class finds a class, built in or not.
func (t *Tables) Class(n layout.Class) (ClassRecord, bool) {
	if c, ok := t.Classes.ByNumber(n); ok || !qos.IsBuiltin(n) {
		return c, ok
	}
	return RecordOf(qos.Class{Number: n, Name: n.String(), Params: qos.Defaults(n)}), true
}

// QoSChanged is the log index of the last change of a class or reservation.
func (v *View) QoSChanged() uint64 { return v.t.QoSChanged }

// VolumeQoSChanges counts the changes of any volume's class or limit.
func (v *View) VolumeQoSChanges() uint64 { return v.t.Last.VolumeQoS }

// QoSOf returns a volume's class and limit. A branch from before a rollback has those of the current one.
func (v *View) QoSOf(vol *Volume) (layout.Class, qos.Rate) {
	if vol.Purged {
		if head, ok := v.VolumeByName(vol.Tenant, vol.Name); ok && head.FamilyID() == vol.FamilyID() {
			return v.QoSOf(&head)
		}
	}
	return vol.Class, qos.Rate{Bytes: vol.LimitBytes, Ops: vol.LimitOps}
}

// ReservationID identifies a reservation. IDs are never reused.
type ReservationID uint64

// Reservation is the bandwidth and IOPS reserved for a job. It applies to the tenant's requests in one class.
// The leader measures the TTL from the last renewal that it observed.
type Reservation struct {
	ID    ReservationID `cbor:"1,keyasint,omitempty"`
	Job   string        `cbor:"2,keyasint"`
	Class layout.Class  `cbor:"3,keyasint"`
	Bytes int64         `cbor:"4,keyasint,omitempty"` // per second, cell-wide
	Ops   int64         `cbor:"5,keyasint,omitempty"`
	TTLNs int64         `cbor:"6,keyasint"`
	// Renewed is the log index of the last renewal, or of the reservation itself.
	Renewed uint64      `cbor:"7,keyasint,omitempty"`
	Tenant  string      `cbor:"8,keyasint,omitempty" since:"4"`  // empty means the tenant "default"
	Tier    layout.Tier `cbor:"20,keyasint,omitempty" since:"9"` // the tier whose capacity it is admitted against
	// CheckpointBytes is an additional rate that is reserved in the checkpoint class.
	CheckpointBytes int64 `cbor:"21,keyasint,omitempty" since:"10"`
}

// Rate returns the reserved rate, checkpoints included.
func (r Reservation) Rate() qos.Rate { return qos.Rate{Bytes: r.Bytes + r.CheckpointBytes, Ops: r.Ops} }

// ByClass splits the reservation into one for each class that it covers, its own class first.
func (r Reservation) ByClass() []Reservation {
	if r.CheckpointBytes == 0 {
		return []Reservation{r}
	}
	saves := r
	saves.Class, saves.Bytes, saves.Ops = layout.ClassCheckpoint, r.CheckpointBytes, 0
	r.CheckpointBytes, saves.CheckpointBytes = 0, 0
	return []Reservation{r, saves}
}

// CheckRequested validates a reservation request.
func CheckRequested(r Reservation) error {
	op := "reserve for job " + r.Job
	if err := CheckJob(r.Job); err != nil {
		return err
	}
	if err := CheckTier(op, r.Tier); err != nil {
		return err
	}
	if r.Tenant != "" {
		if err := layout.CheckName("tenant", r.Tenant); err != nil {
			return errs.As(err, errs.InvalidArgument, "%s", op)
		}
	}
	switch {
	case r.ID != 0 || r.Renewed != 0:
		return errs.New(errs.InvalidArgument, op, "the number and the renewal time cannot be set by the caller")
	case r.Class == layout.ClassDefault:
		return errs.New(errs.InvalidArgument, op, "no class").WithHint("--class inference")
	case r.Class == layout.ClassCheckpoint && r.CheckpointBytes != 0:
		return errs.New(errs.InvalidArgument, op, "it has two rates for the class checkpoint").WithHint("leave --checkpoint-bandwidth out")
	case r.Bytes == 0 && r.Ops == 0:
		return errs.New(errs.InvalidArgument, op, "neither bytes nor operations").WithHint("--bandwidth 1GiB or --iops 5000")
	}
	for _, part := range r.ByClass() {
		if err := (qos.Params{Reservation: part.Rate()}).Check(); err != nil {
			return errs.As(err, errs.InvalidArgument, "%s", op)
		}
	}
	return CheckTTL(op, r.TTLNs)
}

// Bounds of reservations.
const (
	MaxReservations = 1024
	MinTTL          = time.Second
	MaxTTL          = 366 * 24 * time.Hour
	MaxJob          = 128 // bytes
)

func CheckJob(job string) error {
	if job == "" || len(job) > MaxJob {
		return errs.New(errs.InvalidArgument, "reserve", "job name of %d bytes, want 1 to %d", len(job), MaxJob)
	}
	for _, c := range []byte(job) {
		if c <= ' ' || c > '~' {
			return errs.New(errs.InvalidArgument, "reserve", "job %q: want printable characters without spaces", job)
		}
	}
	return nil
}

func CheckTTL(op string, ns int64) error {
	if ttl := time.Duration(ns); ttl < MinTTL || ttl > MaxTTL {
		return errs.New(errs.InvalidArgument, op, "TTL of %v, want %v to %v", ttl, MinTTL, MaxTTL)
	}
	return nil
}

func NoReservation(op, job string) error {
	return errs.New(errs.NotFound, op, "job %s has no reservation", job).
		WithHint("it was removed or has expired; `strake reserve ls` lists the active ones")
}

// ReservationTable lists the reservations by ID. Views share it, so it is never modified in place.
type ReservationTable []Reservation

func (list ReservationTable) Of(job string) (Reservation, bool) {
	i := slices.IndexFunc(list, func(r Reservation) bool { return r.Job == job })
	if i < 0 {
		return Reservation{}, false
	}
	return list[i], true
}

func (list ReservationTable) Without(job string) ReservationTable {
	return slices.DeleteFunc(slices.Clone(list), func(r Reservation) bool { return r.Job == job })
}

// Sum returns the total reserved rate.
func (list ReservationTable) Sum() (s qos.Rate) {
	for _, r := range list {
		s = s.Plus(r.Rate())
	}
	return s
}

// ReservedIn returns the rate that jobs and classes reserve in a tier. Classes reserve in the hot tier.
func (t *Tables) ReservedIn(tier layout.Tier) (sum qos.Rate) {
	if tier == layout.Hot {
		sum = t.Classes.Reserved()
	}
	for _, r := range t.Reservations {
		if r.Tier == tier {
			sum = sum.Plus(r.Rate())
		}
	}
	return sum
}

func (t *Tables) SetReservations(list ReservationTable) {
	slices.SortFunc(list, func(a, b Reservation) int { return cmp.Compare(a.ID, b.ID) })
	if len(list) == 0 {
		list = nil
	}
	t.Reservations, t.QoSChanged = list, t.Applied
}

// check verifies invariant I11 (see doc.go) for the reservations.
func (list ReservationTable) check(t *Tables) error {
	last, jobs := ReservationID(0), map[string]bool{}
	for _, r := range list {
		bare := r
		bare.ID, bare.Renewed = 0, 0
		if r.ID <= last || r.ID > t.Last.Reservation || r.Renewed == 0 || r.Renewed > t.Applied || jobs[r.Job] ||
			CheckRequested(bare) != nil || t.CheckClass("check", r.Class) != nil {
			return errs.New(errs.Internal, "check reservations", "I11: reservation %d of job %q after %d", r.ID, r.Job, last)
		}
		last, jobs[r.Job] = r.ID, true
	}
	if len(list) > MaxReservations {
		return errs.New(errs.Internal, "check reservations", "I11: %d reservations", len(list))
	}
	return nil
}

func CheckQoS(t *Tables) error {
	if err := t.Classes.Check(); err != nil {
		return err
	}
	return t.Reservations.check(t)
}

// Reservations returns all reservations by id.
func (v *View) Reservations() []Reservation { return slices.Clone(v.t.Reservations) }

// ReservationsByClass returns the parts of all reservations. See Reservation.ByClass.
func (v *View) ReservationsByClass() (list []Reservation) {
	for _, r := range v.t.Reservations {
		list = append(list, r.ByClass()...)
	}
	return list
}

// Reservation returns a job's reservation. Error: NotFound.
func (v *View) Reservation(job string) (Reservation, error) {
	r, ok := v.t.Reservations.Of(job)
	if !ok {
		return r, NoReservation("look up reservation", job)
	}
	return r, nil
}

// Reserved returns the rate that jobs and classes reserve in the hot tier.
func (v *View) Reserved() qos.Rate { return v.t.ReservedIn(layout.Hot) }

// ReservedIn returns the rate that jobs and classes reserve in a tier.
func (v *View) ReservedIn(tier layout.Tier) qos.Rate { return v.t.ReservedIn(tier) }
