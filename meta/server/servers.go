package server

import (
	"context"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// RegisterServer implements pb.MetaServer. It is idempotent by the UUIDs.
func (s *Server) RegisterServer(ctx context.Context, r *pb.RegisterServerRequest) (*pb.RegisterServerReply, error) {
	cmd, err := registerIn(r)
	if err != nil {
		return nil, err
	}
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkRegistration(view, r); err != nil {
		return nil, err
	}
	named := slices.Clone(cmd.Devices)
	cmd.Devices = slices.DeleteFunc(cmd.Devices, func(d state.DeviceReport) bool { return movedAway(view, cmd.UUID, &d) })
	if err := s.checkAlone(ctx, view, &cmd); err != nil {
		return nil, err
	}
	arrivals := arriving(view, &cmd)
	cmd.Moves = len(arrivals) > 0 && s.knownToAll(ctx, state.RegisterServer{Moves: true}) == nil
	result, err := s.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	for _, d := range arrivals {
		s.journal.add("device-moved", fmt.Sprintf("device %d moved from server %d to server %d", d.ID, d.Server, result.Server))
	}
	view = s.machine.View()
	reply := &pb.RegisterServerReply{Cell: uint64(result.Cell), Server: uint64(result.Server)}
	for _, report := range named {
		d, ok := view.DeviceByUUID(report.UUID)
		if !ok {
			return nil, errs.New(errs.Internal, "register server", "device %v is missing after its registration", report.UUID)
		}
		reply.Devices = append(reply.Devices, deviceOut(&d))
	}
	return reply, nil
}

// checkRegistration refuses a server of a later restore, and devices that were removed.
func checkRegistration(view *state.View, r *pb.RegisterServerRequest) error {
	if uint64(view.Cell().ID) != r.GetCell() {
		return nil // all devices are new, or the state refuses them
	}
	if r.GetRestored() > view.Restoration() {
		return errSuperseded("register server")
	}
	for _, d := range r.GetDevices() {
		if err := checkUnknown(view, d.GetId(), d.GetPath()); err != nil {
			return err
		}
	}
	return nil
}

// movedAway reports whether a failed device of a running server has joined another
// server since: its drive was pulled.
func movedAway(view *state.View, server layout.UUID, report *state.DeviceReport) bool {
	d, known := view.DeviceByUUID(report.UUID)
	owner, _ := view.Server(d.Server)
	return known && owner.UUID != server && report.State == state.DeviceDown && report.Incarnation < d.Incarnation
}

// arriving lists the devices of a registration that belong to other servers so far.
func arriving(view *state.View, c *state.RegisterServer) (list []state.Device) {
	for _, report := range c.Devices {
		d, known := view.DeviceByUUID(report.UUID)
		if owner, _ := view.Server(d.Server); known && owner.UUID != c.UUID {
			list = append(list, d)
		}
	}
	return list
}

// checkAlone refuses a server, or a device, that still runs at another address: the
// caller runs on a copy.
func (s *Server) checkAlone(ctx context.Context, view *state.View, c *state.RegisterServer) error {
	srv, _ := view.ServerByUUID(c.UUID)
	ids, arrivals := []serverID{srv.ID}, arriving(view, c)
	for _, d := range arrivals {
		ids = append(ids, d.Server)
	}
	running := s.runningElsewhere(ctx, view, c.DataAddress, ids)
	if len(running[srv.ID]) > 0 {
		return errs.New(errs.Busy, "register server", "server %d (%v) is already running at %s, so it cannot also run at %s", srv.ID, c.UUID, srv.DataAddress, c.DataAddress).
			WithHint("to move a server, stop it at its old address first. If one of the two runs on copied drives, keep both unchanged, and run only the one that was written last")
	}
	for _, d := range arrivals {
		if running.serves(&d) {
			return errInUse(view, &d, d.Path)
		}
	}
	return nil
}

// Heartbeat implements pb.MetaServer. It writes nothing: heartbeats are the
// leader's soft state, and the controllers record what changed much. A device
// whose incarnation is behind the registered one is refused with Conflict: a
// later process registered it, so this one runs on a copy, or was thought gone.
// Its heartbeat is no sign of the registered server's life.
func (s *Server) Heartbeat(_ context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatReply, error) {
	view := s.machine.View()
	srv, ok := view.Server(serverID(r.GetServer()))
	if !ok {
		return nil, errs.New(errs.NotFound, "heartbeat", "server %d is not registered", r.GetServer()).
			WithHint("register again")
	}
	if r.GetRestored() > view.Restoration() {
		return nil, errSuperseded("heartbeat")
	}
	moved := dropMoved(view, &srv, r)
	updates, err := updatesIn(r.GetDevices())
	if err != nil {
		return nil, err
	}
	reply := &pb.HeartbeatReply{IntervalMs: uint32(s.opts.Timing.ServerSilence.Milliseconds() / heartbeatsPerSilence)}
	for i, u := range updates {
		d, ok := view.Device(u.Device)
		if !ok {
			return nil, errs.New(errs.NotFound, "heartbeat", "device %d is not registered", u.Device).WithHint("register again")
		}
		said := r.GetDevices()[i].GetIncarnation()
		if said > uint64(d.Incarnation) { // a restore forgot its registration, and its addresses with it
			return nil, errs.New(errs.NotFound, "heartbeat", "incarnation %d of device %d is not registered", said, d.ID).WithHint("register again")
		}
		if d.Server != srv.ID {
			return nil, errs.New(errs.InvalidArgument, "heartbeat", "device %d is not one of server %d", u.Device, srv.ID)
		}
		if said < uint64(d.Incarnation) {
			reply.Refused = append(reply.Refused, s.refuse(&srv, &d, said, r.GetDataAddress()))
		}
		if d.State == state.DeviceDead && d.Wish != state.WishRemoved && u.State == state.DeviceUp {
			return nil, errs.New(errs.NotFound, "heartbeat", "device %d was marked dead while it was unreachable", d.ID).WithHint("register again")
		}
	}
	if reply.Refused = append(reply.Refused, moved...); len(reply.Refused) > len(moved) {
		return reply, nil
	}
	s.heard(srv.ID, append(updates, leftOut(view, &srv, updates)...))
	if !srv.Up {
		s.wake()
	}
	s.measured(&srv, r)
	reply.Probe, reply.Members = s.suspected(&srv), s.memberAddresses()
	reply.Restored = view.Restoration()
	s.qosHeartbeat(view, &srv, r, reply)
	return reply, nil
}

// dropMoved takes the devices that have joined another server out of a heartbeat, and
// refuses them. The server's remaining devices are not affected.
func dropMoved(view *state.View, srv *state.Server, r *pb.HeartbeatRequest) (refused []*pb.RefusedDevice) {
	r.Devices = slices.DeleteFunc(r.Devices, func(said *pb.Device) bool {
		d, known := view.Device(deviceID(said.GetId()))
		if !known || d.Server == srv.ID || said.GetIncarnation() >= uint64(d.Incarnation) {
			return false
		}
		refused = append(refused, &pb.RefusedDevice{Device: uint64(d.ID), Kind: uint32(errs.Conflict),
			Message: fmt.Sprintf("device %d has moved to server %d", d.ID, d.Server), Hint: "remove its directory from this server's --device flags"})
		return true
	})
	return refused
}

// leftOut says for a heartbeat that the devices which it does not name are down. So
// nothing lasts that was recorded late of the server's former life.
func leftOut(view *state.View, srv *state.Server, named []saying) (list []saying) {
	for _, id := range srv.Devices {
		if d, _ := view.Device(id); !slices.ContainsFunc(named, func(u saying) bool { return u.Device == id }) {
			list = append(list, saying{DeviceUpdate: state.DeviceUpdate{Device: id, State: state.DeviceDown, Total: d.Total, Used: d.Used, Reserved: d.Reserved}})
		}
	}
	return list
}

// refuse turns a device's older life away.
func (s *Server) refuse(srv *state.Server, d *state.Device, said uint64, address string) *pb.RefusedDevice {
	err := errs.New(errs.Conflict, "heartbeat", "device %d in incarnation %d at %s was replaced by incarnation %d at %s", d.ID, said, address, d.Incarnation, srv.DataAddress).
		WithHint("one of the two is a copy of the other: keep both unchanged, and run only the one that was written last")
	if s.alive.refuse(d.ID, err.Error()) {
		s.log.Warn("refused an older incarnation of a device", "server", srv.ID, "device", d.ID, "err", err)
		s.journal.add("device-refused", err.Error())
	}
	return &pb.RefusedDevice{Device: uint64(d.ID), Kind: uint32(err.Kind), Message: err.Error(), Hint: err.Hint}
}

// heartbeatsPerSilence is how many heartbeats in a row may be lost before a
// server counts as down.
const heartbeatsPerSilence = 6

// ListServers implements pb.MetaServer.
func (s *Server) ListServers(ctx context.Context, _ *pb.ListServersRequest) (*pb.ListServersReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	reply := &pb.ListServersReply{}
	for _, srv := range view.Servers() {
		reply.Servers = append(reply.Servers, s.serverOut(view, &srv))
	}
	return reply, nil
}

// ReportShards implements pb.MetaServer.
func (s *Server) ReportShards(ctx context.Context, r *pb.ReportShardsRequest) (*pb.ReportShardsReply, error) {
	if len(r.GetReports()) > maxReports {
		return nil, errs.New(errs.TooLarge, "report shards", "%d reports, at most %d", len(r.GetReports()), maxReports)
	}
	for _, report := range r.GetReports() {
		shard := layout.ShardKey{Segment: layout.SegmentID(report.GetShard().GetSegment()), Shard: layout.ShardIndex(report.GetShard().GetShard())}
		kind := errs.Kind(report.GetKind())
		if s.reports.Take(s.machine.View(), report) {
			s.log.Warn("bad shard reported", "segment", shard.Segment, "shard", shard.Shard,
				"device", report.GetShard().GetDevice(), "err", kind.String()+": "+report.GetDetail())
		}
	}
	s.blamed(s.machine.View(), sessionID(r.GetSession()), r.GetDevices())
	if err := s.recordBadParity(ctx, r); err != nil {
		return nil, err
	}
	return &pb.ReportShardsReply{}, s.markLost(ctx, Reported(s.machine.View(), r.GetReports()))
}
