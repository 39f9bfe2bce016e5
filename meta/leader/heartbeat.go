package leader

import (
	"fmt"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// heartbeatInterval returns the time between a server's heartbeats. The server is marked down after six
// missed heartbeats in a row, or after four in a cell so large that heartbeats are most of the leader's
// work.
func (l *Leader) heartbeatInterval(view *state.View) time.Duration {
	if servers, _ := view.FleetSize(); servers > 500 {
		return l.Timing.ServerSilence / 4
	}
	return l.Timing.ServerSilence / 6
}

// Heartbeat handles a chunk server's heartbeat. It proposes no command, because the control loop records significant
// changes. A device whose incarnation is older than the registered one is refused with Conflict, because a later
// process has registered it. Such a heartbeat does not show that the registered server is alive.
func (l *Leader) Heartbeat(r *pb.HeartbeatRequest) (*pb.HeartbeatReply, error) {
	view := l.Store.View()
	srv, ok := view.Server(layout.ServerID(r.GetServer()))
	if !ok {
		return nil, errs.New(errs.NotFound, "heartbeat", "server %d is not registered", r.GetServer()).
			WithHint("register again")
	}
	if r.GetRestored() > view.Restoration() {
		return nil, fleet.ErrSuperseded("heartbeat")
	}
	moved := dropMoved(view, &srv, r)
	updates, err := fleet.StatsIn(r.GetDevices())
	if err != nil {
		return nil, err
	}
	reply := &pb.HeartbeatReply{IntervalMs: uint32(l.heartbeatInterval(view).Milliseconds())}
	for i, u := range updates {
		d, ok := view.Device(u.Device)
		if !ok {
			return nil, errs.New(errs.NotFound, "heartbeat", "device %d is not registered", u.Device).WithHint("register again")
		}
		reported := r.GetDevices()[i].GetIncarnation()
		if reported > uint64(d.Incarnation) { // a restore lost its registration, including its addresses
			return nil, errs.New(errs.NotFound, "heartbeat", "incarnation %d of device %d is not registered", reported, d.ID).WithHint("register again")
		}
		if d.Server != srv.ID {
			return nil, errs.New(errs.InvalidArgument, "heartbeat", "device %d is not one of server %d", u.Device, srv.ID)
		}
		if reported < uint64(d.Incarnation) {
			reply.Refused = append(reply.Refused, l.refuse(&srv, &d, reported, r.GetDataAddress()))
		}
		if d.State == state.DeviceDead && d.Wish != state.WishRemoved && u.State == state.DeviceUp {
			return nil, errs.New(errs.NotFound, "heartbeat", "device %d was marked dead while it was unreachable", d.ID).WithHint("register again")
		}
	}
	reply.Refused = append(reply.Refused, moved...)
	if len(reply.Refused) > len(moved) {
		return reply, nil
	}
	if r.GetLeaving() {
		reply.SegmentsToLeave = l.leave(view, &srv)
		return reply, nil
	}
	if r.GetStopping() {
		l.log.Info("chunk server has stopped", "server", srv.ID)
		l.Alive.Stopped(srv.ID)
		reply.Stopped = true
		return reply, nil
	}
	l.Alive.SetTransport(srv.ID, r.GetTransport())
	l.Alive.SetLevels(srv.ID, r)
	l.Links.Heartbeat(srv.ID, r)
	l.recordHeartbeat(srv.ID, append(updates, omitted(view, &srv, updates)...))
	l.Readiness.Heartbeat(view, &srv)
	if !srv.Up {
		l.Wake()
	}
	reply.Probe, reply.Members = l.Slow.Measured(&srv, r.GetLatencies()), l.Store.MemberAddresses()
	reply.Restored, reply.NowUnixMs = view.Restoration(), l.Store.Runtime.Now().UnixMilli()
	reply.FormatLevel = view.Version()
	l.Shares.Heartbeat(view, &srv, r, reply)
	return reply, nil
}

// recordHeartbeat records that a chunk server is alive.
func (l *Leader) recordHeartbeat(id layout.ServerID, devices []fleet.DeviceStats) {
	l.Alive.Report(id, devices)
	l.Planner.With(func(p *reconcile.Planner, now time.Duration) {
		p.Heard(id, now)
		for _, d := range devices {
			p.Holds(d.Device, d.Used)
			p.Figures(d.Device, d.Usage())
		}
	})
}

// dropMoved takes the devices that have joined another server out of a heartbeat, and
// refuses them. The server's remaining devices are not affected.
func dropMoved(view *state.View, srv *state.Server, r *pb.HeartbeatRequest) (refused []*pb.RefusedDevice) {
	r.Devices = slices.DeleteFunc(r.Devices, func(reported *pb.Device) bool {
		d, known := view.Device(layout.DeviceID(reported.GetId()))
		if !known || d.Server == srv.ID || reported.GetIncarnation() >= uint64(d.Incarnation) {
			return false
		}
		refused = append(refused, &pb.RefusedDevice{Device: uint64(d.ID), Kind: uint32(errs.Conflict),
			Message: fmt.Sprintf("device %d has moved to server %d", d.ID, d.Server), Hint: "remove its directory from this server's --device flags"})
		return true
	})
	return refused
}

// omitted reports the devices that a heartbeat omits as down. That corrects anything that was
// recorded late for the server's previous incarnation.
func omitted(view *state.View, srv *state.Server, named []fleet.DeviceStats) (list []fleet.DeviceStats) {
	for _, id := range srv.Devices {
		if !slices.ContainsFunc(named, func(u fleet.DeviceStats) bool { return u.Device == id }) {
			d, _ := view.Device(id)
			list = append(list, fleet.DeviceStats{DeviceUpdate: state.DeviceUpdate{Device: id, State: state.DeviceDown, Total: d.Total, Used: d.Used, Reserved: d.Reserved}})
		}
	}
	return list
}

// refuse refuses an older incarnation of a device.
func (l *Leader) refuse(srv *state.Server, d *state.Device, reported uint64, address string) *pb.RefusedDevice {
	err := errs.New(errs.Conflict, "heartbeat", "device %d in incarnation %d at %s was replaced by incarnation %d at %s", d.ID, reported, address, d.Incarnation, srv.DataAddress).
		WithHint("one of the two is a copy of the other: keep both unchanged, and run only the one that was written last")
	if l.Alive.Refuse(d.ID, err.Error()) {
		l.log.Warn("refused an older incarnation of a device", "server", srv.ID, "device", d.ID, "err", err)
		l.EventLog.Add("device-refused", err.Error())
	}
	return &pb.RefusedDevice{Device: uint64(d.ID), Kind: uint32(err.Kind), Message: err.Error(), Hint: err.Hint}
}
