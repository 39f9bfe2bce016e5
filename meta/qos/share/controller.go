package share

import (
	"context"
	"log/slog"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Controller keeps a Table up to date, and admits reservations.
type Controller struct {
	*Table
	jobs    *jobs
	flows   *flows
	volumes *volumes
	store   *consensus.Store
	alive   *fleet.Liveness
	log     *slog.Logger

	reserving *task.Semaphore // held while a reservation is checked and committed
	boosted   time.Time       // only Tick uses it
}

// New returns a Controller with an empty Table.
func New(store *consensus.Store, alive *fleet.Liveness) *Controller {
	ctl := &Controller{newTable(store.Runtime), &jobs{}, &flows{}, &volumes{}, store, alive, store.Log, task.NewSemaphore(store.Runtime, 1), time.Time{}}
	ctl.Begin()
	return ctl
}

// Begin starts a term.
func (ctl *Controller) Begin() {
	ctl.Table.Begin()
	ctl.jobs.reset()
	ctl.flows.reset()
}

// Heartbeat takes the demand from a heartbeat. It adds the devices' shares to the reply, and the
// classes if they have changed.
func (ctl *Controller) Heartbeat(view *state.View, srv *state.Server, r *pb.HeartbeatRequest, reply *pb.HeartbeatReply) {
	ctl.recordDemand(srv.Devices, r)
	reply.QosVersion = classVersion(view.QoSChanged())
	if reply.QosVersion != r.GetQosVersion() {
		reply.Classes = wire.ClassesOut(view)
	}
	if !ctl.knows(srv.Devices) && !ctl.knows(ctl.dividable(nil, view, srv)) {
		ctl.divideShares(view) // a server would treat missing shares as no reservation and no limit
	}
	reply.Shares, reply.FlowLimits = ctl.of(srv.Devices), ctl.flows.heartbeat(srv.Devices, r)
	ctl.jobs.heartbeat(view, srv.Devices, r, reply)
}

// classVersion returns the version of the class settings that are sent to chunk servers; 0 stands for the
// built-in classes. Leaders of earlier releases used odd numbers for a temporary change, which the next
// heartbeat ends.
func classVersion(changed uint64) uint64 { return changed << 1 }

// dividable appends the devices of a server that get shares. A server whose first heartbeat a new leader
// still awaits gets them too. Otherwise each first heartbeat would divide all cell-wide reservations and
// limits (claims) again.
func (ctl *Controller) dividable(list []layout.DeviceID, view *state.View, srv *state.Server) []layout.DeviceID {
	if !ctl.alive.Up(srv.ID) && !(srv.Up && ctl.alive.Present(srv.ID)) {
		return list
	}
	for _, id := range srv.Devices {
		if d, _ := view.Device(id); d.State != state.DeviceDead && d.State != state.DeviceDown {
			list = append(list, id)
		}
	}
	return list
}

// divideShares divides all claims by demand.
func (ctl *Controller) divideShares(view *state.View) {
	var devices []layout.DeviceID
	for _, srv := range view.Servers() {
		devices = ctl.dividable(devices, view, &srv)
	}
	all := ctl.withTenantLimits(view, claims(view, ctl.jobs.unused))
	ctl.divide(all, devices)
	ctl.flows.regulate(ctl.rt.Now(), all, len(devices))
}

// Tick divides the claims, and ends the reservations that have expired.
func (ctl *Controller) Tick(ctx context.Context) {
	view := ctl.store.View()
	ctl.volumes.expire(ctl.rt.Now())
	ctl.jobs.divide(view, ctl.alive.Up)
	if now := ctl.rt.Now(); now.Sub(ctl.boosted) >= regulateEvery {
		ctl.boosted = now
		ctl.jobs.boost()
		ctl.boost()
	}
	ctl.divideShares(view)
	for _, r := range view.Reservations() {
		if ctl.left(r) > 0 {
			continue
		}
		err := ctl.store.Do(ctx, state.EndReservation{Job: r.Job, Renewed: r.Renewed})
		if kind := errs.KindOf(err); err != nil && kind != errs.NotFound && kind != errs.Conflict && ctx.Err() == nil {
			ctl.log.Warn("ending a reservation failed", "job", r.Job, "err", err)
		}
	}
}
