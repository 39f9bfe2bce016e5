package admission

import (
	"context"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// RegisterServer registers a chunk server and its devices. It is idempotent by their UUIDs.
func (ch *Checker) RegisterServer(ctx context.Context, r *pb.RegisterServerRequest) (*pb.RegisterServerReply, error) {
	cmd, err := wire.RegisterIn(r)
	if err != nil {
		return nil, err
	}
	view, err := ch.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkRegistration(view, r); err != nil {
		return nil, err
	}
	named := slices.Clone(cmd.Devices)
	cmd.Devices = slices.DeleteFunc(cmd.Devices, func(d state.DeviceReport) bool { return movedAway(view, cmd.UUID, &d) })
	if err := ch.checkNotRunningElsewhere(ctx, view, &cmd); err != nil {
		return nil, err
	}
	arrivals := arriving(view, &cmd)
	cmd.Moves = len(arrivals) > 0
	result, err := ch.store.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	for _, d := range arrivals {
		ch.eventLog.Add("device-moved", fmt.Sprintf("device %d moved from server %d to server %d", d.ID, d.Server, result.Server))
	}
	if was, known := view.ServerByUUID(cmd.UUID); known && was.Domain != cmd.Domain {
		ch.eventLog.Add("domain-changed", fmt.Sprintf("server %d moved from the failure domain %q to %q", was.ID, was.Domain, cmd.Domain))
	}
	ch.alive.SetLevels(result.Server, r)
	view = ch.store.View()
	reply := &pb.RegisterServerReply{Cell: uint64(result.Cell), Server: uint64(result.Server), FormatLevel: view.Version()}
	for _, report := range named {
		d, ok := view.DeviceByUUID(report.UUID)
		if !ok {
			return nil, errs.New(errs.Internal, "register server", "device %v is missing after its registration", report.UUID)
		}
		reply.Devices = append(reply.Devices, wire.DeviceOut(&d))
	}
	return reply, nil
}

// checkRegistration refuses a server that has seen a later restore of the cell, and devices that were removed.
func checkRegistration(view *state.View, r *pb.RegisterServerRequest) error {
	if uint64(view.Cell().ID) != r.GetCell() {
		return nil // all devices are new, or the state refuses them
	}
	if r.GetRestored() > view.Restoration() {
		return fleet.ErrSuperseded("register server")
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

// arriving lists the devices of a registration that currently belong to other servers.
func arriving(view *state.View, c *state.RegisterServer) (list []state.Device) {
	for _, report := range c.Devices {
		d, known := view.DeviceByUUID(report.UUID)
		if owner, _ := view.Server(d.Server); known && owner.UUID != c.UUID {
			list = append(list, d)
		}
	}
	return list
}

// checkNotRunningElsewhere refuses a server, or a device, that is still running at another address, because
// the caller must then be running on a copy.
func (ch *Checker) checkNotRunningElsewhere(ctx context.Context, view *state.View, c *state.RegisterServer) error {
	srv, _ := view.ServerByUUID(c.UUID)
	ids, arrivals := []layout.ServerID{srv.ID}, arriving(view, c)
	for _, d := range arrivals {
		ids = append(ids, d.Server)
	}
	running := ch.runningElsewhere(ctx, view, c.DataAddress, ids)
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

// running lists, by server, the devices that a server is serving right now.
type running map[layout.ServerID][]layout.DeviceID

func (r running) serves(d *state.Device) bool { return slices.Contains(r[d.Server], d.ID) }

// runningElsewhere asks the given servers which devices they serve. It skips those that
// are down or registered at the caller's own address.
func (ch *Checker) runningElsewhere(ctx context.Context, view *state.View, caller string, ids []layout.ServerID) running {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id layout.ServerID) bool {
		srv, _ := view.Server(id)
		return !srv.Up || srv.DataAddress == caller
	})
	found := running{}
	for _, reply := range ch.chunks.Statuses(ctx, view, ids) {
		id := layout.ServerID(reply.GetServer())
		for _, d := range reply.GetDevices() {
			if d.GetState() != state.DeviceDown.String() {
				found[id] = append(found[id], layout.DeviceID(d.GetDevice()))
			}
		}
	}
	return found
}

// errInUse refuses a copy of a device whose original is being served.
func errInUse(view *state.View, d *state.Device, path string) error {
	srv, _ := view.Server(d.Server)
	return errs.New(errs.Busy, "use "+path, "device %d is already being served by server %d at %s", d.ID, srv.ID, srv.DataAddress).
		WithHint("one of the two is a copy of the other: keep both unchanged, and run only the one that was written last. To move a drive, stop its server first")
}
