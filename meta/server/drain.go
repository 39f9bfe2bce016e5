package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/meta/state"
	"strake/proto/pb"
)

// ChangeDevices implements pb.MetaServer. One change is judged and carried out
// after the other: two that data survives alone may together be one too many.
func (s *Server) ChangeDevices(ctx context.Context, r *pb.ChangeDevicesRequest) (*pb.ChangeDevicesReply, error) {
	select {
	case s.changing <- struct{}{}:
		defer func() { <-s.changing }()
	case <-ctx.Done():
		return nil, errs.As(ctx.Err(), errs.Deadline, "change devices: another change is in progress")
	}
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := devicesIn(view, r)
	if err != nil {
		return nil, err
	}
	cmd, err := s.judgedChange(view, r, ids)
	if err != nil {
		return nil, err
	}
	if err := s.do(ctx, cmd); err != nil {
		return nil, err
	}
	reply := &pb.ChangeDevicesReply{}
	for _, id := range ids {
		reply.Devices = append(reply.Devices, uint64(id))
	}
	return reply, nil
}

// MayChangeDevices implements pb.MetaServer.
func (s *Server) MayChangeDevices(ctx context.Context, r *pb.ChangeDevicesRequest) (*pb.ChangeDevicesReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := devicesIn(view, r)
	if err == nil {
		_, err = s.judgedChange(view, r, ids)
	}
	return &pb.ChangeDevicesReply{}, err
}

// judgedChange gives the command for what is asked, unless it would endanger data.
func (s *Server) judgedChange(view *state.View, r *pb.ChangeDevicesRequest, ids []deviceID) (cmd state.ChangeDevices, err error) {
	cmd = state.ChangeDevices{ID: state.CommandID(r.GetCommand()), Devices: ids}
	switch r.GetChange() {
	case pb.ChangeDevicesRequest_DRAIN:
		cmd.Change, err = state.DrainDevice, s.mayDrain(view, ids)
	case pb.ChangeDevicesRequest_UNDRAIN:
		cmd.Change = state.UndrainDevice
	case pb.ChangeDevicesRequest_REMOVE:
		cmd.Change, err = state.RemoveDevice, s.mayRemove(view, ids, r.GetAtRisk())
	default:
		err = errs.New(errs.InvalidArgument, "change devices", "unknown change %d", r.GetChange())
	}
	return cmd, err
}

// devicesIn gives the devices that a request names: by themselves, or by their server.
func devicesIn(view *state.View, r *pb.ChangeDevicesRequest) (ids []deviceID, err error) {
	for _, id := range r.GetDevices() {
		ids = append(ids, deviceID(id))
	}
	if id := serverID(r.GetServer()); id != 0 {
		srv, ok := view.Server(id)
		if !ok {
			return nil, errs.New(errs.NotFound, "change devices", "server %d is not known", id).WithHint("`strake server ls` lists them")
		}
		own := changeable(view, &srv, r.GetChange())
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

// changeable gives the devices that a change of their server is about. A server lists
// those that were replaced for ever; they can only be given up once more.
func changeable(view *state.View, srv *state.Server, change pb.ChangeDevicesRequest_Change) (ids []deviceID) {
	for _, id := range srv.Devices {
		if d, _ := view.Device(id); d.Wish != state.WishRemoved || change == pb.ChangeDevicesRequest_REMOVE {
			ids = append(ids, id)
		}
	}
	return ids
}

// drained tells whether a server's drain is done: no device of it holds a shard, and
// none takes one.
func drained(view *state.View, srv *state.Server) (wished bool) {
	for _, id := range srv.Devices {
		d, _ := view.Device(id)
		if left, _ := view.SegmentsOnDevice(id, 0, 1); len(left) > 0 || d.Wish == state.WishNone {
			return false
		}
		wished = wished || d.Wish == state.WishDrained
	}
	return wished
}

// replaced tells whether a device was given up for ever and its shards have left it:
// nothing remains to be done.
func replaced(view *state.View, d *state.Device) bool {
	return d.Wish == state.WishRemoved && empty(view, d.ID)
}

// drainOut tells of a draining device that nothing is left on it, or nothing but open
// segments, which no task moves.
func drainOut(view *state.View, id deviceID, out *pb.Device) {
	left, _ := view.SegmentsOnDevice(id, 0, maxPage)
	switch {
	case len(left) == 0:
		out.State = "drained"
	case out.Note == "" && !slices.ContainsFunc(left, func(s state.Segment) bool { return !s.Unsealed() }):
		out.Note = fmt.Sprintf("the drain of device %d waits for open segments of %s: they move once their writers or a recovery have sealed them",
			id, names(volumesOn(view, []deviceID{id}, (*state.Segment).Unsealed)))
	}
}

// heldUpBy names the open segments on devices that drain or are dead. The planner does
// not count them, since no task moves them.
func heldUpBy(view *state.View) string {
	var leaving []deviceID
	for _, d := range view.Devices() {
		if d.Wish == state.WishDrained || d.State == state.DeviceDead {
			leaving = append(leaving, d.ID)
		}
	}
	if open := volumesOn(view, leaving, (*state.Segment).Unsealed); len(open) > 0 {
		return "open segments of " + names(open) + ", which move once they are sealed"
	}
	return ""
}

// RemoveServer implements pb.MetaServer.
func (s *Server) RemoveServer(ctx context.Context, r *pb.RemoveServerRequest) (*pb.RemoveServerReply, error) {
	if _, err := s.MayRemoveServer(ctx, r); err != nil {
		return nil, err
	}
	return &pb.RemoveServerReply{}, s.do(ctx, state.RemoveServer{Server: serverID(r.GetServer())})
}

// MayRemoveServer implements pb.MetaServer. To the state's advice it adds what only the
// leader knows. Of a server that is not known, RemoveServer alone tells.
func (s *Server) MayRemoveServer(ctx context.Context, r *pb.RemoveServerRequest) (*pb.RemoveServerReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	srv, _ := view.Server(serverID(r.GetServer()))
	if err = view.MayForget(&srv); err == nil {
		return &pb.RemoveServerReply{}, nil
	}
	hint := cmp.Or(s.lossOn(view, srv.Devices), s.beforeDrain(view, srv.Devices)+errs.HintOf(err))
	return nil, errs.As(err, errs.Busy, "").(*errs.Error).WithHint("%s", hint)
}
