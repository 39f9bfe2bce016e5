package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// CheckDevices implements pb.MetaServer.
func (s *Server) CheckDevices(ctx context.Context, r *pb.CheckDevicesRequest) (*pb.CheckDevicesReply, error) {
	return s.admission.CheckDevices(ctx, r)
}

// RegisterServer implements pb.MetaServer.
func (s *Server) RegisterServer(ctx context.Context, r *pb.RegisterServerRequest) (*pb.RegisterServerReply, error) {
	reply, err := s.admission.RegisterServer(ctx, r)
	if err == nil {
		s.issuer.NoteServer(ctx, layout.ServerID(reply.GetServer()))
	}
	return reply, err
}

// Heartbeat implements pb.MetaServer.
func (s *Server) Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatReply, error) {
	reply, err := s.leader.Heartbeat(r)
	if err == nil {
		s.issuer.NoteServer(ctx, layout.ServerID(r.GetServer()))
	}
	return reply, err
}

// ListServers implements pb.MetaServer.
func (s *Server) ListServers(ctx context.Context, _ *pb.ListServersRequest) (*pb.ListServersReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &pb.ListServersReply{}
	for _, srv := range view.Servers() {
		reply.Servers = append(reply.Servers, s.status.Server(view, &srv))
	}
	return reply, nil
}

// ChangeDevices implements pb.MetaServer. Changes run one at a time, because two that are
// safe alone may lose data together.
func (s *Server) ChangeDevices(ctx context.Context, r *pb.ChangeDevicesRequest) (*pb.ChangeDevicesReply, error) {
	if err := s.changing.Acquire(ctx); err != nil {
		return nil, errs.As(err, errs.Deadline, "change devices: another change is in progress")
	}
	defer s.changing.Release()
	if err := s.reserving.Acquire(ctx); err != nil { // no space is promised between the check and the change
		return nil, err
	}
	defer s.reserving.Release()
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := devicesIn(view, r)
	if err != nil {
		return nil, err
	}
	reply := &pb.ChangeDevicesReply{}
	if r.GetNarrow() && r.GetChange() == pb.ChangeDevicesRequest_DRAIN {
		reply.Narrowed, err = s.narrow(ctx, view, r, ids)
		if err != nil {
			return nil, err
		}
		view = s.store.View()
	}
	cmd, err := s.safeChange(view, r, ids)
	if err != nil {
		return nil, err
	}
	if err := s.store.Do(ctx, cmd); err != nil {
		return nil, err
	}
	s.leader.Space.Foresee()
	for _, id := range ids {
		reply.Devices = append(reply.Devices, uint64(id))
	}
	return reply, nil
}

// MayChangeDevices implements pb.MetaServer.
func (s *Server) MayChangeDevices(ctx context.Context, r *pb.ChangeDevicesRequest) (*pb.ChangeDevicesReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := devicesIn(view, r)
	if err == nil {
		_, err = s.safeChange(view, r, ids)
	}
	return &pb.ChangeDevicesReply{}, err
}

// safeChange returns the command for a request, unless it would endanger data.
func (s *Server) safeChange(view *state.View, r *pb.ChangeDevicesRequest, ids []layout.DeviceID) (cmd state.ChangeDevices, err error) {
	cmd = state.ChangeDevices{ID: state.CommandID(r.GetCommand()), Devices: ids}
	switch r.GetChange() {
	case pb.ChangeDevicesRequest_DRAIN:
		cmd.Change, err = state.DrainDevice, s.status.MayDrain(view, ids)
		if err == nil && !r.GetNarrow() { // narrow has asked before it changed the geometries.
			err = s.checkSurvival(view, r, ids)
		}
	case pb.ChangeDevicesRequest_UNDRAIN:
		cmd.Change = state.UndrainDevice
	case pb.ChangeDevicesRequest_REMOVE:
		cmd.Change, err = state.RemoveDevice, s.status.MayRemove(view, ids, r.GetAtRisk())
	default:
		err = errs.New(errs.InvalidArgument, "change devices", "unknown change %d", r.GetChange())
	}
	return cmd, err
}

// checkSurvival refuses a drain that gives up the survival of a failure domain, unless the request accepts that.
func (s *Server) checkSurvival(view *state.View, r *pb.ChangeDevicesRequest, ids []layout.DeviceID) error {
	if r.GetAtRisk() {
		return nil
	}
	return s.status.CheckDrainKeepsSurvival(view, ids)
}

// devicesIn returns the devices that a request names, directly or by their server.
func devicesIn(view *state.View, r *pb.ChangeDevicesRequest) (ids []layout.DeviceID, err error) {
	for _, id := range r.GetDevices() {
		ids = append(ids, layout.DeviceID(id))
	}
	if id := layout.ServerID(r.GetServer()); id != 0 {
		srv, ok := view.Server(id)
		if !ok {
			return nil, errs.New(errs.NotFound, "change devices", "server %d is not known", id).WithHint("`strake server ls` lists them")
		}
		own := srv.Devices // replaced devices can only be removed again
		if r.GetChange() != pb.ChangeDevicesRequest_REMOVE {
			own = view.DevicesInService(&srv)
		}
		if len(own) == 0 {
			return nil, errs.New(errs.Conflict, "change devices", "all devices of server %d were replaced, or have left it", id).
				WithHint("start it with an empty device, or stop it and: strake server rm %d", id)
		}
		ids = append(ids, own...)
	}
	for _, id := range ids {
		if _, ok := view.Device(id); !ok {
			return nil, errs.New(errs.NotFound, "change devices", "device %d is not known", id).WithHint("`strake server ls` lists them")
		}
	}
	return ids, nil
}

// RemoveServer implements pb.MetaServer.
func (s *Server) RemoveServer(ctx context.Context, r *pb.RemoveServerRequest) (*pb.RemoveServerReply, error) {
	if _, err := s.MayRemoveServer(ctx, r); err != nil {
		return nil, err
	}
	return s.issuer.RemoveServer(ctx, layout.ServerID(r.GetServer()), !r.GetKeepCertificate())
}

// MayRemoveServer implements pb.MetaServer. Only RemoveServer reports an unknown server.
func (s *Server) MayRemoveServer(ctx context.Context, r *pb.RemoveServerRequest) (*pb.RemoveServerReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	srv, _ := view.Server(layout.ServerID(r.GetServer()))
	return &pb.RemoveServerReply{}, s.status.MayForget(view, &srv)
}
