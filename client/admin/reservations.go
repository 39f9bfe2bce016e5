package admin

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Reservation is bandwidth and IOPS reserved for a job. It applies to the I/O in one tenant and class
// that names the job. The tenant's other I/O in the class gets what the job leaves unused.
type Reservation struct {
	ID     uint64        `json:"id"`
	Job    string        `json:"job"`
	Class  string        `json:"class"`
	Tenant string        `json:"tenant"` // "" means the tenant named default
	Rate   Rate          `json:"rate"`
	TTL    time.Duration `json:"ttl_ns"`
	Left   time.Duration `json:"left_ns"` // until it expires
	Served Rate          `json:"served"`  // the tenant's current cell-wide rate in the class
	Tier   string        `json:"tier"`    // the tier whose capacity it is admitted against; "" is hot

	// Bound reports whether I/O has named the job in about the last ten seconds, and Delivered
	// is the current rate of that I/O at the chunk servers.
	Bound     bool `json:"bound"`
	Delivered Rate `json:"delivered"`
	// Stall is how long the job's processes have reported waiting for data. It restarts from
	// zero when the metadata leader changes.
	Stall time.Duration `json:"stall_ns"`

	// CheckpointBytes is the rate, in bytes per second, reserved for the job's I/O in the checkpoint class, in addition
	// to Rate.
	CheckpointBytes     int64 `json:"checkpoint_bytes_per_s,omitempty"`
	CheckpointDelivered Rate  `json:"checkpoint_delivered,omitzero"`
}

// Admission reports whether a reservation fits, and why.
type Admission struct {
	Reservation Reservation   `json:"reservation"`
	Fits        bool          `json:"fits"`
	Capacity    Rate          `json:"capacity"` // measured, excluding the largest server
	Reserved    Rate          `json:"reserved"`
	Short       Rate          `json:"short"`
	Expected    time.Duration `json:"expected_ns"` // until enough reservations expire; 0 if waiting will not help
	// Devices, set only by a dry run, shows how capacity was measured. Unmeasured
	// devices add no capacity.
	Devices    []DeviceCapacity `json:"devices,omitempty"`
	Unmeasured int              `json:"unmeasured,omitempty"`
	// UnknownLinks counts the devices behind network links of unknown speed, which may not carry all of their capacity.
	UnknownLinks int `json:"unknown_links,omitempty"`
}

// Capacity is the rate available for reservations, and the measurements behind it.
type Capacity struct {
	Total      Rate             `json:"total"`         // of the hot tier, excluding its largest server
	Warm       Rate             `json:"warm,omitzero"` // the same for the warm tier
	Devices    []DeviceCapacity `json:"devices"`
	Unmeasured int              `json:"unmeasured"`
}

// DeviceCapacity is a device's measured rate.
type DeviceCapacity struct {
	Device uint64        `json:"device"`
	Rate   Rate          `json:"rate"`
	Age    time.Duration `json:"age_ns"`
	How    string        `json:"how"` // calibrated, scheduler or peak
	// Disk has the same value for devices that share a disk. Rate is then that of the whole disk, which
	// counts once.
	Disk string `json:"disk,omitempty"`
	// Corrected means that observed work has changed the calibrated rate.
	Corrected bool `json:"corrected,omitempty"`
	// Link has the same value for devices whose servers share a network link. LinkSpeed is its speed in
	// bytes a second, or 0 if that is unknown. All devices on a link together count for at most 90% of its
	// speed.
	Link      string `json:"link,omitempty"`
	LinkSpeed int64  `json:"link_bytes_per_s,omitempty"`
}

func capacityFromPB(p *pb.DeviceCapacity) *DeviceCapacity {
	if p == nil {
		return nil
	}
	return &DeviceCapacity{p.GetDevice(), rateFromPB(p.GetRate()), time.Duration(p.GetAgeS()) * time.Second, p.GetHow(), p.GetDisk(), p.GetCorrected(),
		p.GetLink(), p.GetLinkSpeed()}
}

func capacitiesFromPB(list []*pb.DeviceCapacity) (out []DeviceCapacity) {
	for _, p := range list {
		out = append(out, *capacityFromPB(p))
	}
	return out
}

// Reserve reserves bandwidth for a job until its TTL expires. Repeating an identical
// request succeeds. If dry is set, it only reports whether the reservation would fit.
// Errors: ErrInvalidArgument (also above the class's limit), ErrNotFound for the class,
// ErrConflict if the job has a different reservation, ErrNoSpace if it does not fit.
func (c *Client) Reserve(ctx context.Context, r Reservation, dry bool) (Admission, error) {
	op := "reserve for job " + r.Job
	if r.TTL < 0 {
		return Admission{}, errs.New(errs.InvalidArgument, op, "invalid TTL %v, want a positive duration", r.TTL)
	}
	tier, err := layout.ParseTier(r.Tier)
	if err != nil {
		return Admission{}, errs.Wrap(err, "%s", op)
	}
	request := &pb.ReserveRequest{Command: c.session.NewCommand(), DryRun: dry,
		Reservation: &pb.Reservation{Job: r.Job, Class: r.Class, Tenant: r.Tenant, Tier: uint32(tier), Rate: rateToPB(r.Rate), TtlMs: uint64(r.TTL.Milliseconds()),
			CheckpointBytes: r.CheckpointBytes}}
	a, err := session.Call(ctx, c.session, op, pb.MetaClient.Reserve, request)
	return Admission{Reservation: reservationOf(a.GetReservation()), Fits: a.GetFits(), Capacity: rateFromPB(a.GetCapacity()),
		Reserved: rateFromPB(a.GetReserved()), Short: rateFromPB(a.GetShort()), Expected: time.Duration(a.GetExpectedMs()) * time.Millisecond,
		Devices: capacitiesFromPB(a.GetDevices()), Unmeasured: int(a.GetUnmeasured()), UnknownLinks: int(a.GetUnknownLinks())}, err
}

// RenewReservation restarts a reservation's TTL. A ttl of 0 keeps the current value.
// Errors: ErrNotFound, ErrInvalidArgument.
func (c *Client) RenewReservation(ctx context.Context, job string, ttl time.Duration) (Reservation, error) {
	if ttl != 0 && ttl < time.Millisecond { // the wire format has milliseconds, and 0 keeps the current TTL
		return Reservation{}, errs.New(errs.InvalidArgument, "renew reservation of job "+job, "invalid TTL %v, want at least 1s", ttl)
	}
	request := &pb.RenewReservationRequest{Command: c.session.NewCommand(), Job: job, TtlMs: uint64(ttl.Milliseconds())}
	r, err := session.Call(ctx, c.session, "renew reservation of job "+job, pb.MetaClient.RenewReservation, request)
	return reservationOf(r.GetReservation()), err
}

// EndReservation releases a job's reservation. Errors: ErrNotFound.
func (c *Client) EndReservation(ctx context.Context, job string) error {
	request := &pb.EndReservationRequest{Command: c.session.NewCommand(), Job: job}
	_, err := session.Call(ctx, c.session, "end reservation of job "+job, pb.MetaClient.EndReservation, request)
	return err
}

// Reservations returns a job's reservation, or all if job is "", and the cell's
// capacity. Errors: ErrNotFound if the job has none.
func (c *Client) Reservations(ctx context.Context, job string) ([]Reservation, Capacity, error) {
	r, err := session.Call(ctx, c.session, "list reservations", pb.MetaClient.ListReservations, &pb.ListReservationsRequest{Job: job})
	var list []Reservation
	for _, p := range r.GetReservations() {
		list = append(list, reservationOf(p))
	}
	return list, Capacity{Total: rateFromPB(r.GetCapacity()), Warm: rateFromPB(r.GetWarmCapacity()), Devices: capacitiesFromPB(r.GetDevices()), Unmeasured: int(r.GetUnmeasured())}, err
}

func reservationOf(p *pb.Reservation) Reservation {
	return Reservation{ID: p.GetId(), Job: p.GetJob(), Class: p.GetClass(), Tenant: p.GetTenant(), Rate: rateFromPB(p.GetRate()), TTL: time.Duration(p.GetTtlMs()) * time.Millisecond,
		Left: time.Duration(p.GetLeftMs()) * time.Millisecond, Served: rateFromPB(p.GetServed()), Tier: layout.Tier(p.GetTier()).String(),
		Bound: p.GetBound(), Delivered: rateFromPB(p.GetDelivered()), Stall: time.Duration(p.GetStallNs()),
		CheckpointBytes: p.GetCheckpointBytes(), CheckpointDelivered: rateFromPB(p.GetCheckpointDelivered())}
}
