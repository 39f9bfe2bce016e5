package status

import (
	"cmp"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
	"strake/meta/wire"
)

// MayDrain refuses to drain devices whose shards would have nowhere to go, or whose space is promised to
// volumes.
func (rp *Reporter) MayDrain(view *state.View, ids []layout.DeviceID) error {
	left := rp.without(view, ids)
	short := volumesOn(view, ids, func(seg *state.Segment) bool { return staysTooWide(view, seg, left.places) })
	if len(short) == 0 {
		return rp.checkDrainRoom(view, ids, nil)
	}
	hint := "add servers first"
	if _, err := rp.Narrowing(view, ids); err == nil {
		hint += ", or drain with --narrow, which lowers k of those volumes"
	}
	return errs.New(errs.Frozen, "drain", "%s would be left to take shards, too few for %s", left.what(), names(view, short)).WithHint("%s", hint)
}

// checkDrainRoom adds the volumes on the devices to the error of space.Governor.CheckDrain.
func (rp *Reporter) checkDrainRoom(view *state.View, ids []layout.DeviceID, narrowed []state.Volume) error {
	err := rp.Space.CheckDrain(view, ids, narrowed)
	if err == nil {
		return nil
	}
	if all := volumesOn(view, ids, func(*state.Segment) bool { return true }); len(all) > 0 {
		err = errs.Wrap(err, "move the shards of %s", names(view, all))
	}
	return errs.Wrap(err, "drain")
}

// MayRemove refuses to remove devices without which a segment would be lost. Unless atRisk is set,
// it also refuses if a segment would have no redundancy, if its shards would have nowhere to go, or if
// the space is promised to volumes. Removing a device that is already down counts as a further loss only as endsAWayBack says.
func (rp *Reporter) MayRemove(view *state.View, ids []layout.DeviceID, atRisk bool) error {
	const op = "remove devices"
	lost := volumesOn(view, ids, func(seg *state.Segment) bool {
		_, after := rp.missing(view, seg, ids)
		return after > int(seg.Geometry.M)
	})
	if len(lost) > 0 {
		hint := cmp.Or(rp.lossOn(view, ids), "bring back the servers and devices that are down, or wait for the rebuild (strake rebuild status)")
		return errs.New(errs.Conflict, op, "data of %s would be lost", names(view, lost)).WithHint("%s", hint)
	}
	if atRisk {
		return nil
	}
	hint := rp.beforeDrain(view, ids) + "move its shards first (strake server drain), or accept the risk with --at-risk"
	bare := volumesOn(view, ids, func(seg *state.Segment) bool {
		before, after := rp.missing(view, seg, ids)
		return after > before && after == int(seg.Geometry.M)
	})
	if len(bare) > 0 {
		return errs.New(errs.Conflict, op, "%s would have no redundancy until the device is rebuilt", names(view, bare)).WithHint("%s", hint)
	}
	left := rp.without(view, ids)
	unplaceable := volumesOn(view, ids, func(seg *state.Segment) bool {
		before, after := rp.missing(view, seg, ids)
		return after > before && seg.Geometry.Shards() > left.places
	})
	if len(unplaceable) > 0 {
		return errs.New(errs.Conflict, op, "%s would be left to take shards, too few to rebuild %s", left.what(), names(view, unplaceable)).WithHint("%s", hint)
	}
	if rp.endsAWayBack(view, ids, left) {
		return errs.New(errs.Conflict, op, "several servers are down, and the other %s cannot rebuild these shards; a replaced device cannot return with its server", left.what()).
			WithHint("bring the servers back, or add servers first; if the drive is gone for good, confirm that with --at-risk")
	}
	if !slices.ContainsFunc(ids, func(id layout.DeviceID) bool { return rp.takesShards(view, id) }) {
		return nil
	}
	if err := rp.Space.CheckDrain(view, ids, nil); err != nil {
		return errs.New(errs.Conflict, op, "%v", err).WithHint("%s; or accept the risk with --at-risk", errs.HintOf(err))
	}
	return nil
}

// endsAWayBack reports whether some devices are away in an outage of several servers, and hold shards that no other
// server could take. Such servers usually return together, so removing the devices would lose shards and gain nothing.
func (rp *Reporter) endsAWayBack(view *state.View, ids []layout.DeviceID, left remainder) bool {
	servers := map[layout.ServerID]bool{}
	var away []layout.DeviceID
	for d := range view.AllDevices() {
		if !placement.Away(view, &d) || view.Empty(d.ID) {
			continue
		}
		servers[d.Server] = true
		if slices.Contains(ids, d.ID) {
			away = append(away, d.ID)
		}
	}
	return len(servers) > 1 && len(volumesOn(view, away, func(seg *state.Segment) bool { return seg.Geometry.Shards() > left.places })) > 0
}

// MayForget refuses to remove a server that is still needed. It extends the hint from View.MayForget with
// information that only the leader has.
func (rp *Reporter) MayForget(view *state.View, srv *state.Server) error {
	err := view.MayForget(srv)
	if err == nil {
		return nil
	}
	hint := cmp.Or(rp.lossOn(view, srv.Devices), rp.beforeDrain(view, srv.Devices)+errs.HintOf(err))
	return errs.As(err, errs.Busy, "").(*errs.Error).WithHint("%s", hint)
}

// beforeDrain returns what must be done before devices can be drained, as the start of a hint.
func (rp *Reporter) beforeDrain(view *state.View, ids []layout.DeviceID) string {
	if err := rp.MayDrain(view, ids); err != nil {
		return errs.HintOf(err) + "; then "
	}
	return ""
}

// lossOn describes the cell's lost segments if the devices hold shards of them. Neither a rebuild
// nor a drain can empty those devices.
func (rp *Reporter) lossOn(view *state.View, ids []layout.DeviceID) string {
	for _, seg := range view.Lost(rp.Alive.Present).All() {
		if slices.ContainsFunc(seg.Placements, func(p state.Placement) bool { return slices.Contains(ids, p.Device) }) {
			return rp.cellLoss(view)
		}
	}
	return ""
}

// missing counts a segment's unreadable shards, now and without the given devices.
func (rp *Reporter) missing(view *state.View, seg *state.Segment, ids []layout.DeviceID) (before, after int) {
	lost := rp.Reports.Lost(seg)
	for i, p := range seg.Placements {
		d, _ := view.Device(p.Device)
		srv, _ := view.Server(d.Server)
		if d.State == state.DeviceDead || d.State == state.DeviceDown || !srv.Up || !rp.Alive.Up(srv.ID) || lost.Has(layout.ShardIndex(i)) {
			before++
			after++
		} else if slices.Contains(ids, d.ID) {
			after++
		}
	}
	return before, after
}

// remainder counts where shards can still be placed if some devices, and all that are draining, are excluded.
type remainder struct {
	places  int  // servers that can take a segment's shards, or devices in a cell of one server
	devices bool // places counts devices
}

func (r *remainder) what() string {
	if r.devices {
		return layout.CountText(r.places, "device", "devices")
	}
	return layout.CountText(r.places, "server", "servers")
}

// without returns the remainder of the cell if the given devices are excluded.
func (rp *Reporter) without(view *state.View, ids []layout.DeviceID) (left remainder) {
	servers := map[layout.ServerID]bool{}
	left.devices = len(view.Servers()) == 1
	for d := range view.AllDevices() {
		if slices.Contains(ids, d.ID) || !rp.takesShards(view, d.ID) {
			continue
		}
		if left.devices || !servers[d.Server] {
			left.places++
		}
		servers[d.Server] = true
	}
	return left
}

// takesShards reports whether a device and its server are up, and the device is not draining.
func (rp *Reporter) takesShards(view *state.View, id layout.DeviceID) bool {
	d, _ := view.Device(id)
	srv, _ := view.Server(d.Server)
	return (d.State == state.DeviceUp || d.State == state.DeviceLimping) && srv.Up && rp.Alive.Up(srv.ID)
}

// volumesOn names the volumes that have a needed, matching segment on the devices.
func volumesOn(view *state.View, ids []layout.DeviceID, match func(*state.Segment) bool) (list []string) {
	seen := map[layout.VolumeID]bool{}
	for _, id := range ids {
		for seg := range view.AllOnDevice(id, 0) {
			if !seen[seg.Volume] && view.Needed(seg) && match(seg) {
				seen[seg.Volume] = true
				v, _ := view.Volume(seg.Volume)
				list = append(list, wire.UserName(view, &v))
			}
		}
	}
	return list
}
