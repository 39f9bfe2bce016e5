package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/meta/status"
	"strake/proto/pb"
)

// SetMaintenance is serialized with changes of devices, because two changes that are each safe may be
// unsafe together.
func (o operations) SetMaintenance(ctx context.Context, r *pb.SetMaintenanceRequest) (*pb.SetMaintenanceReply, error) {
	if r.GetSeconds() > uint64(fleet.LongestMaintenance/time.Second) {
		return nil, errs.New(errs.InvalidArgument, "", "maintenance lasts at most %s", layout.DurationText(fleet.LongestMaintenance)).WithHint("for longer, drain the server")
	}
	if err := o.s.changing.Acquire(ctx); err != nil {
		return nil, errs.As(err, errs.Deadline, "another change of devices is in progress")
	}
	defer o.s.changing.Release()
	view, servers, err := o.freshView(ctx, r.GetServer())
	if err != nil {
		return nil, err
	}
	server := servers[0]
	var w fleet.MaintenanceWindow
	now := o.s.store.Runtime.Now()
	if r.GetSeconds() > 0 {
		w, err = fleet.MaintenanceWindow{UntilUnix: now.Unix() + int64(r.GetSeconds()), AtRisk: r.GetAtRisk()}, o.s.status.MayStop(view, servers, r.GetAtRisk())
	}
	if err == nil {
		err = o.s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			fleet.SetMaintenance(tx, server, w, now)
			return nil
		})
	}
	if _, was := fleet.MaintenanceOf(view, server, now); err == nil && (was || w.UntilUnix != 0) {
		o.s.leader.EventLog.Add("maintenance", fmt.Sprintf("server %d %s", server, cmp.Or(maintenanceText(w), "is no longer in maintenance")))
	}
	reply := &pb.SetMaintenanceReply{UntilUnix: w.UntilUnix}
	if err == nil && w.UntilUnix != 0 {
		reply.Warnings = o.s.status.StopWarnings(view, servers)
		// The request does not say whether the whole machine will stop, so this is only a warning.
		if _, refusal := status.MayStopMachines(view, servers, o.s.store.CheckedMembers(ctx)); refusal != nil {
			reply.Warnings = append(reply.Warnings, "the metadata servers would have no majority without this machine\n"+
				"stop only its chunk server, or first bring back the metadata servers that are unreachable")
		}
	}
	return reply, err
}

func maintenanceText(w fleet.MaintenanceWindow) string {
	if w.UntilUnix == 0 {
		return ""
	}
	return "is in maintenance until " + w.Until().Format(time.RFC3339)
}

// MayStop reserves nothing, so two callers can both be told that their servers may stop.
func (o operations) MayStop(ctx context.Context, r *pb.MayStopRequest) (*pb.MayStopReply, error) {
	view, servers, err := o.freshView(ctx, r.GetServers()...)
	if err == nil {
		err = o.s.status.MayStop(view, servers, r.GetAtRisk())
	}
	if err != nil {
		return nil, err
	}
	reply := &pb.MayStopReply{Warnings: o.s.status.StopWarnings(view, servers)}
	if r.GetMachines() {
		warnings, err := status.MayStopMachines(view, servers, o.s.store.CheckedMembers(ctx))
		reply.Warnings = append(reply.Warnings, warnings...)
		return reply, err
	}
	return reply, nil
}

// freshView returns the state once each chunk server that counts as up has sent a new heartbeat. A server
// that was killed would otherwise count as up for a few more seconds. It waits briefly for the servers that have just
// started to become ready. It also checks that the servers in ids exist.
func (o operations) freshView(ctx context.Context, ids ...uint64) (view *state.View, servers []layout.ServerID, err error) {
	var all []layout.ServerID
	for _, s := range o.s.store.View().Servers() {
		all = append(all, s.ID)
	}
	if err := o.s.leader.Alive.AwaitNews(ctx, all); err != nil {
		return nil, nil, errs.As(err, errs.Deadline, "wait for the chunk servers' heartbeats")
	}
	o.s.leader.Readiness.Await(ctx)
	view, err = o.s.store.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		if _, known := view.Server(layout.ServerID(id)); !known {
			return nil, nil, errs.New(errs.NotFound, "", "server %d is not known", id).WithHint("`strake server ls` lists them")
		}
		servers = append(servers, layout.ServerID(id))
	}
	return view, servers, nil
}

func (o operations) PauseRackMoves(ctx context.Context, r *pb.PauseRackMovesRequest) (*pb.PauseRackMovesReply, error) {
	var changed bool
	err := o.s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		changed = fleet.RackMovesPaused(tx.View) != r.GetPaused()
		fleet.SetRackMovesPaused(tx, r.GetPaused())
		return nil
	})
	if err != nil {
		return nil, err
	}
	o.s.leader.Planner.TierChanged()
	if changed && r.GetPaused() {
		o.s.leader.EventLog.Add("rack-moves", "the automatic moves are paused")
	} else if changed {
		o.s.leader.EventLog.Add("rack-moves", "the automatic moves are resumed")
	}
	return &pb.PauseRackMovesReply{}, nil
}
