package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

// mayDrain refuses to drain devices whose shards would have no other place.
func (s *Server) mayDrain(view *state.View, ids []deviceID) error {
	const op = "drain"
	left := s.without(view, ids)
	short := volumesOn(view, ids, func(seg *state.Segment) bool { return seg.Geometry.Shards() > left.places })
	if len(short) > 0 {
		return errs.New(errs.Frozen, op, "%s would be left to take shards, too few for %s", left.what(), names(short)).
			WithHint("add servers first")
	}
	if left.used > left.free {
		all := volumesOn(view, ids, func(*state.Segment) bool { return true })
		return errs.New(errs.NoSpace, op, "%s must move, of %s among others, and the other devices have room for %s", layout.SizeText(left.used), names(all), layout.SizeText(left.free)).
			WithHint("add devices first, or delete data")
	}
	return nil
}

// mayRemove refuses to give up devices without which a segment has too few shards;
// unless atRisk, also those without which one could lose no more, or whose shards would
// have no other place. A device that is gone already leaves nobody with less.
func (s *Server) mayRemove(view *state.View, ids []deviceID, atRisk bool) error {
	const op = "remove devices"
	lost := volumesOn(view, ids, func(seg *state.Segment) bool {
		_, after := s.missing(view, seg, ids)
		return after > int(seg.Geometry.M)
	})
	if len(lost) > 0 {
		hint := cmp.Or(s.lossOn(view, ids), "bring back the servers and devices that are down, or wait for the rebuild (strake rebuild status)")
		return errs.New(errs.Conflict, op, "data of %s would be lost", names(lost)).WithHint("%s", hint)
	}
	if atRisk {
		return nil
	}
	hint := s.beforeDrain(view, ids) + "move its shards first (strake server drain), or accept the risk with --at-risk"
	bare := volumesOn(view, ids, func(seg *state.Segment) bool {
		before, after := s.missing(view, seg, ids)
		return after > before && after == int(seg.Geometry.M)
	})
	if len(bare) > 0 {
		return errs.New(errs.Conflict, op, "%s would have no redundancy until the device is rebuilt", names(bare)).WithHint("%s", hint)
	}
	left := s.without(view, ids)
	homeless := volumesOn(view, ids, func(seg *state.Segment) bool {
		before, after := s.missing(view, seg, ids)
		return after > before && seg.Geometry.Shards() > left.places
	})
	if len(homeless) > 0 {
		return errs.New(errs.Conflict, op, "%s would be left to take shards, too few to rebuild %s", left.what(), names(homeless)).WithHint("%s", hint)
	}
	return nil
}

// beforeDrain begins the advice to drain devices with what it takes, if the drain would
// be refused now.
func (s *Server) beforeDrain(view *state.View, ids []deviceID) string {
	if err := s.mayDrain(view, ids); err != nil {
		return errs.HintOf(err) + "; "
	}
	return ""
}

// lossOn tells of the cell's loss if the devices have a part in it: no rebuild and no
// drain empties them then.
func (s *Server) lossOn(view *state.View, ids []deviceID) string {
	for _, seg := range view.Lost(s.alive.present).All() {
		if slices.ContainsFunc(seg.Placements, func(p state.Placement) bool { return slices.Contains(ids, p.Device) }) {
			return s.cellLoss(view)
		}
	}
	return ""
}

// missing counts a segment's shards that can't be read now, and those that can't
// without some devices.
func (s *Server) missing(view *state.View, seg *state.Segment, ids []deviceID) (before, after int) {
	for i, p := range seg.Placements {
		d, _ := view.Device(p.Device)
		srv, _ := view.Server(d.Server)
		if d.State == state.DeviceDead || d.State == state.DeviceDown || !srv.Up || !s.alive.up(srv.ID) || seg.Lost.Has(layout.ShardIndex(i)) {
			before++
			after++
		} else if slices.Contains(ids, d.ID) {
			after++
		}
	}
	return before, after
}

// remainder is what a cell can do without some devices, and those that drain.
type remainder struct {
	places     int  // for shards of one segment: servers, or devices where there is one server alone
	devices    bool // the latter
	free, used uint64
}

func (r *remainder) what() string {
	if r.devices {
		return layout.CountText(r.places, "device", "devices")
	}
	return layout.CountText(r.places, "server", "servers")
}

// without tells what is left without some devices: used is what has to leave them, and
// those that drain already, free the room elsewhere.
func (s *Server) without(view *state.View, ids []deviceID) (left remainder) {
	servers := map[serverID]bool{}
	left.devices = len(view.Servers()) == 1
	for _, d := range view.Devices() {
		if said, ok := s.alive.figures(d.ID); ok {
			d.Total, d.Used, d.Reserved = said.Total, said.Used, said.Reserved+said.other
		}
		if slices.Contains(ids, d.ID) || d.State == state.DeviceDraining {
			left.used += toMove(view, &d)
			continue
		}
		srv, _ := view.Server(d.Server)
		if d.State != state.DeviceUp && d.State != state.DeviceLimping || !srv.Up || !s.alive.up(srv.ID) {
			continue
		}
		if left.devices || !servers[d.Server] {
			left.places++
		}
		servers[d.Server] = true
		left.free += d.Total - min(d.Total, d.Used+d.Reserved+layout.ForUpkeep.Kept(d.Total))
	}
	return left
}

// toMove is how many bytes must leave a device. The fill of one that is gone stays what
// it told last, also when all its shards were made again.
func toMove(view *state.View, d *state.Device) uint64 {
	gone := d.State == state.DeviceDown || d.State == state.DeviceDead
	if left, _ := view.SegmentsOnDevice(d.ID, 0, 1); gone && len(left) == 0 {
		return 0
	}
	return d.Used
}

// volumesOn names the volumes with a segment on the devices that matters.
func volumesOn(view *state.View, ids []deviceID, matters func(*state.Segment) bool) (list []string) {
	seen := map[volumeID]bool{}
	for _, id := range ids {
		for after, more := layout.SegmentID(0), true; more; {
			var page []state.Segment
			page, more = view.SegmentsOnDevice(id, after, maxPage)
			for i := range page {
				seg := &page[i]
				after = seg.ID
				if seen[seg.Volume] || !view.Needed(seg) || !matters(seg) {
					continue
				}
				seen[seg.Volume] = true
				v, _ := view.Volume(seg.Volume)
				list = append(list, layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String())
			}
		}
	}
	return list
}

// names shortens a list of volumes.
func names(list []string) string { return listed("volume", list) }

// listed shortens a list of things of a kind.
func listed(noun string, list []string) string {
	const most = 5
	if len(list) == 1 {
		return noun + " " + list[0]
	}
	if more := len(list) - most; more > 0 {
		return fmt.Sprintf("%ss %s and %d more", noun, strings.Join(list[:most], ", "), more)
	}
	return noun + "s " + strings.Join(list, ", ")
}
