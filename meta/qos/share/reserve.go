package share

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Reserve admits a job's reservation. A dry run only reports whether it fits. confined says that the
// request comes from the tenant itself, not from an administrator or a scheduler on its behalf.
func (ctl *Controller) Reserve(ctx context.Context, r *pb.ReserveRequest, confined bool) (*pb.ReserveReply, error) {
	if err := ctl.reserving.Acquire(ctx); err != nil {
		return nil, err
	}
	defer ctl.reserving.Release()
	view, err := ctl.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	want := r.GetReservation()
	class, err := view.ClassByName(want.GetClass())
	if err != nil {
		return nil, err
	}
	ttl, err := TTLIn(want.GetTtlMs())
	if err != nil {
		return nil, err
	}
	tier, err := wire.TierIn(want.GetTier())
	if err != nil {
		return nil, err
	}
	capacity, devices, unmeasured := ctl.Capacity(view, tier, ctl.alive.Up)
	cmd := state.Reserve{ID: state.CommandID(r.GetCommand()), CapacityBytes: capacity.Bytes, CapacityOps: capacity.Ops, Joint: true,
		Reservation: state.Reservation{Job: want.GetJob(), Class: class.Number, Bytes: want.GetRate().GetBytes(), Ops: want.GetRate().GetOps(), TTLNs: int64(ttl), Tenant: want.GetTenant(), Tier: tier,
			CheckpointBytes: want.GetCheckpointBytes()}}
	if cmd.Reservation.Tenant == layout.DefaultTenant {
		cmd.Reservation.Tenant = "" // one spelling, so that retries are equal
	}
	if err := state.CheckReserve(cmd); err != nil {
		return nil, err
	}
	repeat, err := view.Repeats(cmd)
	for _, part := range cmd.Reservation.ByClass() {
		if err == nil && !repeat {
			err = withinLimit(view, part)
		}
	}
	if err != nil {
		return nil, err
	}
	reply := ctl.fit(view, tier, want.GetJob(), cmd.Reservation.Rate(), capacity)
	reply.UnknownLinks = withUnknownLinks(devices)
	if !repeat && reply.Fits {
		if err := ctl.withinQuota(view, cmd.Reservation, confined, reply); err != nil && (!r.GetDryRun() || reply.ExpectedMs == 0) {
			return nil, err
		}
	}
	if r.GetDryRun() {
		reply.Reservation, reply.Devices, reply.Unmeasured = want, devices, uint32(unmeasured)
		reply.Fits = reply.Fits || repeat
		return reply, nil
	}
	if !repeat && !reply.Fits {
		return nil, shortOf("reserve for job "+want.GetJob(), cmd.Reservation.Rate(), reply, unmeasured)
	}
	if err := ctl.store.Do(ctx, cmd); err != nil {
		return nil, err
	}
	view = ctl.store.View()
	got, err := view.Reservation(want.GetJob())
	if err != nil {
		return nil, err
	}
	reply = ctl.fit(view, tier, "", qos.Rate{}, capacity)
	reply.Reservation, reply.Fits = ctl.ReservationOut(view, got), true
	reply.UnknownLinks = withUnknownLinks(devices)
	return reply, nil
}

// withinLimit refuses a job that would take its tenant's reservations in a class above the class's limit, or that
// omits a unit which the class limits. Chunk servers give admitted reservations precedence over limits, so a
// reservation could otherwise bypass the limit. Error: InvalidArgument.
func withinLimit(view *state.View, want state.Reservation) error {
	class, _ := view.ClassByNumber(want.Class)
	if err := want.Rate().CheckUnits(class.Class().Params.Limit); err != nil {
		return errs.Wrap(err, "reserve for job %s in class %s", want.Job, class.Name)
	}
	has := class.Reserved()
	for _, r := range view.ReservationsByClass() {
		if r.Class == want.Class && r.Tenant == want.Tenant {
			has = has.Plus(r.Rate())
		}
	}
	check := func(text func(int64) string, wanted, reserved, limit int64) error {
		if limit == 0 || wanted+reserved <= limit {
			return nil
		}
		return errs.New(errs.InvalidArgument, "reserve for job "+want.Job, "%s are requested; class %s is limited to %s, of which it and the tenant's jobs have reserved %s",
			text(wanted), class.Name, text(limit), text(reserved)).WithHint("ask for less, or raise the limit with `strake class set %s`", class.Name)
	}
	return cmp.Or(check(qos.BytesText, want.Bytes, has.Bytes, class.LimitBytes), check(qos.OpsText, want.Ops, has.Ops, class.LimitOps))
}

// AdmitClass checks that a class's larger reservation fits, and fills in the capacity for the state
// machine's own check.
func (ctl *Controller) AdmitClass(ctx context.Context, c *state.SetClass) error {
	view, err := ctl.store.Read(ctx)
	if err != nil {
		return err
	}
	want, had := c.Class.Reserved(), qos.Rate{}
	if was, err := view.ClassByName(c.Class.Name); err == nil {
		had = was.Reserved()
	}
	if want.Bytes <= had.Bytes && want.Ops <= had.Ops || c.Class.Class().Params.Check() != nil {
		return nil // nothing to admit, or the state machine refuses it
	}
	capacity, _, unmeasured := ctl.Capacity(view, layout.Hot, ctl.alive.Up)
	if reply := ctl.fitBeside(view, layout.Hot, "", want, capacity, less(view.Reserved(), had)); !reply.Fits {
		return shortOf("reserve for class "+c.Class.Name, want, reply, unmeasured)
	}
	c.CapacityBytes, c.CapacityOps = capacity.Bytes, capacity.Ops
	return nil
}

// TTLIn converts a TTL.
func TTLIn(ms uint64) (time.Duration, error) {
	if ms > uint64(state.MaxTTL.Milliseconds()) {
		return 0, errs.New(errs.InvalidArgument, "reserve", "TTL of %d ms, want at most %v", ms, state.MaxTTL)
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// fit compares a request with the free capacity, and estimates when enough will be free if no
// reservation is renewed. What the job already has is not counted twice.
func (ctl *Controller) fit(view *state.View, tier layout.Tier, job string, want, capacity qos.Rate) *pb.ReserveReply {
	var own qos.Rate
	if has, err := view.Reservation(job); err == nil && has.Tier == tier {
		own = has.Rate()
	}
	return ctl.fitBeside(view, tier, job, want, capacity, less(view.ReservedIn(tier), own))
}

// fitBeside is fit with a given sum of other reservations.
func (ctl *Controller) fitBeside(view *state.View, tier layout.Tier, job string, want, capacity, reserved qos.Rate) *pb.ReserveReply {
	short := qos.Short(want, capacity, reserved)
	reply := &pb.ReserveReply{Fits: short.IsZero(), Capacity: wire.RateOut(capacity), Reserved: wire.RateOut(reserved), Short: wire.RateOut(short)}
	if reply.Fits {
		return reply
	}
	list := slices.DeleteFunc(view.Reservations(), func(r state.Reservation) bool { return r.Job == job || r.Tier != tier })
	left := map[state.ReservationID]time.Duration{}
	for _, r := range list {
		left[r.ID] = max(0, ctl.left(r))
	}
	slices.SortFunc(list, func(a, b state.Reservation) int { return cmp.Compare(left[a.ID], left[b.ID]) })
	for _, r := range list {
		reserved = less(reserved, r.Rate())
		if qos.Short(want, capacity, reserved).IsZero() {
			reply.ExpectedMs = uint64(max(1, left[r.ID].Milliseconds()))
			break
		}
	}
	return reply
}

func less(a, b qos.Rate) qos.Rate { return qos.Rate{Bytes: a.Bytes - b.Bytes, Ops: a.Ops - b.Ops} }

// shortOf is the error for a request that does not fit.
func shortOf(op string, want qos.Rate, r *pb.ReserveReply, unmeasured int) error {
	free := qos.Free(wire.RateIn(r.Capacity), wire.RateIn(r.Reserved))
	err := errs.New(errs.NoSpace, op, "%v are requested, %s are free: the cell's measured capacity without its largest server is %s, of which %v are reserved",
		want, free.Either(), wire.RateIn(r.Capacity).Either(), wire.RateIn(r.Reserved))
	short := fmt.Sprintf("%v are short", wire.RateIn(r.Short))
	switch {
	case r.ExpectedMs > 0:
		return err.WithHint("%s; enough reservations expire in %v unless they are renewed", short, time.Duration(r.ExpectedMs)*time.Millisecond)
	case unmeasured > 0:
		return err.WithHint("%s; %s no capacity until measured (see `strake reserve ls`): run `strake server calibrate`, and retry", short, layout.CountText(unmeasured, "unmeasured device adds", "unmeasured devices add"))
	}
	return err.WithHint("%s; waiting for reservations to expire will not free enough: run `strake server calibrate` if the devices are faster than measured, request less, or add servers; "+
		"`strake reserve ls` shows each device and its network link", short)
}

// ReservationOut describes a reservation.
func (ctl *Controller) ReservationOut(view *state.View, r state.Reservation) *pb.Reservation {
	class, _ := view.ClassByNumber(r.Class)
	job := ctl.Job(view, r)
	out := &pb.Reservation{Id: uint64(r.ID), Job: r.Job, Class: class.Name, Rate: &pb.Rate{Bytes: r.Bytes, Ops: r.Ops},
		TtlMs: uint64(time.Duration(r.TTLNs).Milliseconds()), LeftMs: uint64(max(0, ctl.left(r).Milliseconds())), Served: wire.RateOut(ctl.Served(r.Class, layout.TenantOf(r.Tenant))),
		Tenant: cmp.Or(r.Tenant, layout.DefaultTenant), Tier: uint32(r.Tier), Delivered: wire.RateOut(job.Delivered), StallNs: uint64(job.Stall), Bound: job.Bound}
	if r.CheckpointBytes > 0 {
		saves := ctl.Job(view, r.ByClass()[1])
		out.CheckpointBytes, out.CheckpointDelivered, out.Bound = r.CheckpointBytes, wire.RateOut(saves.Delivered), job.Bound || saves.Bound
	}
	return out
}
