package status

import (
	"cmp"
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/repair"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// Rebuilds returns the progress of rebuilds.
func (rp *Reporter) Rebuilds(view *state.View) *pb.RebuildStatusReply {
	r := rp.rebuildProgress()
	// The planner does not count a device's shards until the device is marked lost.
	health := view.Health(rp.Alive.Present)
	r.AtRisk, r.Lacking = max(r.AtRisk, uint64(health.AtRisk)), max(r.Lacking, uint64(health.Lost))
	r.Waiting = rp.downDevices(view)
	if r.LostShards+r.MovingShards == 0 {
		r.HeldUpBy = cmp.Or(heldUpBy(view), notBegun(health))
	} else if r.LostShards+r.Running == 0 {
		r.HeldUpBy = rp.awaitedRewrite(view)
	}
	if r.Homeless == 0 {
		return r
	}
	if text := rp.rebuildObstacle(view); text != "" {
		r.Waiting = append(r.Waiting, text)
	}
	return r
}

// rebuildObstacle says why no device can take some missing shards, and what helps. It returns "" if the devices
// are simply full.
func (rp *Reporter) rebuildObstacle(view *state.View) (text string) {
	left := rp.without(view, nil)
	for _, tier := range layout.Tiers {
		for _, g := range geometries(view, tier) {
			if g.Shards() > left.places {
				needed := remainder{g.Shards(), left.devices}
				return fmt.Sprintf("a %v segment needs %s, and only %d can take shards\nbring back what is down, or add servers or devices", g, needed.what(), left.places)
			}
		}
	}
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		if p.LeavesRoom() {
			text = "the rebuild leaves the remaining room to writes while several servers are down\n" +
				"bring them back, or add servers; only if they are gone for good, and writes may fail for lack of room, give that room to the rebuild: strake device replace ID --yes"
		}
	})
	return text
}

// rebuildProgress returns what is done and what is left. It reads only counters.
func (rp *Reporter) rebuildProgress() *pb.RebuildStatusReply {
	r := &pb.RebuildStatusReply{RebuildAfterMs: uint64(rp.Timing.RebuildAfter.Milliseconds())}
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		totals, running := p.Progress()
		r.LostShards, r.LostBytes, r.MovingShards, r.MovingBytes = uint64(totals.Shards), totals.Bytes, uint64(totals.Moving), totals.MoveBytes
		r.AtRisk, r.Lacking, r.Homeless, r.Running = uint64(totals.AtRisk), uint64(totals.Lacking), uint64(totals.Homeless), uint64(running)
	})
	var left, inFlight uint64
	if shards := r.LostShards + r.MovingShards; shards > 0 {
		left = r.LostBytes + r.MovingBytes
		inFlight = left / shards * max(1, r.Running)
	}
	var done repair.Totals
	done, r.BytesPerSecond, r.EtaS = rp.Rebuilder.Meter.Read(time.Now(), left, inFlight)
	r.RebuiltShards, r.RebuiltBytes, r.RepairedShards, r.Failed, r.LastError = done.Rebuilt, done.Bytes, done.Repaired, done.Failed, done.LastError
	return r
}

// downDevices says for each device that is down, and not marked lost yet, what will happen to it.
func (rp *Reporter) downDevices(view *state.View) (list []string) {
	for d := range view.AllDevices() {
		srv, _ := view.Server(d.Server)
		if d.State == state.DeviceDead || d.State != state.DeviceDown && srv.Up {
			continue
		}
		var gone, left time.Duration
		rp.Planner.With(func(p *reconcile.Planner, now time.Duration) { gone, left = p.Gone(d.ID, now) })
		nextStep := rp.nextStep(view, d.ID, left.Round(time.Second))
		if note := rp.maintenanceNote(view, srv.ID); note != "" && d.State != state.DeviceDown {
			nextStep = note
		}
		list = append(list, fmt.Sprintf("device %d of server %d at %s has been down for %v; %s",
			d.ID, srv.ID, srv.DataAddress, gone.Round(time.Second), nextStep))
	}
	return list
}

// nextStep says what will happen to one device. It promises no impossible rebuild, and suggests no
// step that would be refused.
func (rp *Reporter) nextStep(view *state.View, id layout.DeviceID, left time.Duration) string {
	ids := []layout.DeviceID{id}
	switch {
	case view.Empty(id):
		return "it holds no shard"
	case rp.MayRemove(view, ids, true) != nil:
		return "not all of its shards can be rebuilt: too many others are missing"
	case rp.MayDrain(view, ids) != nil:
		return fmt.Sprintf("it will be marked lost in %v, but there is no rebuild target for some of its shards: bring it back, or add servers or devices", left)
	case rp.MayRemove(view, ids, false) != nil:
		return fmt.Sprintf("it will be marked lost in %v, unless it returns", left)
	}
	if d, _ := view.Device(id); d.Wish == state.WishDrained {
		return "its drain goes on from the other devices' shards"
	}
	return fmt.Sprintf("its shards will be rebuilt in %v; to retire it permanently and start now: strake device replace %d --yes", left, id)
}

// heldUpBy names the open segments on draining or dead devices. The planner does not count them,
// because no task moves them.
func heldUpBy(view *state.View) string {
	var leaving []layout.DeviceID
	for d := range view.AllDevices() {
		if d.Wish == state.WishDrained || d.State == state.DeviceDead {
			leaving = append(leaving, d.ID)
		}
	}
	if open := volumesOn(view, leaving, (*state.Segment).Unsealed); len(open) > 0 {
		return "open segments of " + names(view, open) + ", which move once they are sealed"
	}
	return ""
}

// awaitedRewrite names the change of geometry that a drain waits for, if any does.
func (rp *Reporter) awaitedRewrite(view *state.View) string {
	for d := range view.AllDevices() {
		if d.State != state.DeviceDraining {
			continue
		}
		if left, _ := view.SegmentsOnDevice(d.ID, 0, state.MaxPage); awaitRewrite(view, left) {
			return rp.rewriteNote(view, d.ID, left)
		}
	}
	return ""
}

// notBegun names the remaining work while the planner counts no shard.
func notBegun(health state.Health) string {
	if health.Degraded == 0 {
		return ""
	}
	return "the rebuild delay for missing shards of " + layout.CountText(health.Degraded, "segment", "segments")
}

// Rebalance returns the progress of rebalancing.
func (rp *Reporter) Rebalance(view *state.View) *pb.RebalanceReply {
	out := &pb.RebalanceReply{GoalPermille: reconcile.BalanceGoal, RackMovesPaused: fleet.RackMovesPaused(view)}
	var inFlight uint64
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		out.Running, inFlight = p.Rebalancing(view), p.Moving()
		fills := p.Fills(view)
		b := reconcile.BalanceOf(fills)
		out.SpreadPermille, out.LeftBytes, out.Tasks = uint64(b.Spread), b.Bytes+inFlight, uint64(p.Moves())
		for _, f := range fills {
			out.Fills = append(out.Fills, &pb.DeviceFill{Device: uint64(f.Device), Server: uint64(f.Server), TotalBytes: f.Total, HeldBytes: uint64(f.Holds)})
		}
	})
	var done repair.Totals
	done, out.BytesPerSecond, out.EtaS = rp.Rebuilder.Meter.Read(time.Now(), out.LeftBytes, inFlight)
	out.MovedShards, out.MovedBytes = done.Moved, done.MovedBytes
	return out
}
