package share

import (
	"cmp"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// withinQuota refuses a reservation that fits the cell but not its tenant's part of it, and
// corrects the reply. Without a quota, a caller that is confined to a tenant may reserve half of
// what other tenants have not reserved, which always leaves room for another tenant.
func (ctl *Controller) withinQuota(view *state.View, want state.Reservation, confined bool, reply *pb.ReserveReply) error {
	op, name := "reserve for job "+want.Job, cmp.Or(want.Tenant, layout.DefaultTenant)
	var has qos.Rate
	var last time.Duration
	for _, r := range view.Reservations() {
		if r.Tenant == want.Tenant && r.Tier == want.Tier {
			has, last = has.Plus(r.Rate()), max(last, ctl.left(r))
		}
	}
	record, _ := state.Tenants.Get(view, name)
	of, percent := wire.RateIn(reply.Capacity), int64(record.QuotaBandwidth)
	rule := fmt.Sprintf("%d %% of the capacity", percent)
	switch {
	case record.Removed:
		return state.ErrTenantRemoved(op, name)
	case percent > 0:
	case !confined || name == layout.DefaultTenant && !hasTenants(view):
		return nil
	default:
		of, percent, rule = qos.Free(of, less(wire.RateIn(reply.Reserved), has)), 50, "half of what others have not reserved"
	}
	quota := qos.Rate{Bytes: of.Bytes * percent / 100, Ops: of.Ops * percent / 100}
	short := qos.Short(want.Rate(), quota, has)
	if short.IsZero() {
		return nil
	}
	reply.Fits, reply.Short = false, wire.RateOut(short)
	if qos.Short(want.Rate(), quota, qos.Rate{}).IsZero() {
		reply.ExpectedMs = uint64(max(1, last.Milliseconds()))
	}
	return errs.New(errs.NoSpace, op, "%v are requested, and tenant %s has %s left: it may reserve %s", want.Rate(), name, qos.Free(quota, has).Either(), rule).
		WithHint("ask for less, end another of its reservations, or have its quota raised: strake tenant set %s --quota-bandwidth PERCENT", name)
}

// hasTenants reports whether the cell has another tenant than the default one.
func hasTenants(view *state.View) bool {
	for name := range view.Usages() {
		if name != layout.DefaultTenant {
			return true
		}
	}
	for name, r := range state.Tenants.All(view, "") {
		if name != layout.DefaultTenant && !r.Removed {
			return true
		}
	}
	return false
}
