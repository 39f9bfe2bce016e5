package server

import (
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/state"
)

// awaited tells of each device that is gone and not given up yet what becomes of it.
func (s *Server) awaited(view *state.View) (list []string) {
	for _, d := range view.Devices() {
		srv, _ := view.Server(d.Server)
		if d.State == state.DeviceDead || d.State != state.DeviceDown && srv.Up {
			continue
		}
		var gone, left time.Duration
		s.control.with(func(p *reconcile.Planner, now time.Duration) { gone, left = p.Gone(d.ID, now) })
		list = append(list, fmt.Sprintf("device %d of server %d at %s has been down for %v; %s",
			d.ID, srv.ID, srv.DataAddress, gone.Round(time.Second), s.outlook(view, d.ID, left.Round(time.Second))))
	}
	return list
}

// outlook promises no rebuild that can't be, and advises no step that would be refused.
func (s *Server) outlook(view *state.View, id deviceID, left time.Duration) string {
	ids := []deviceID{id}
	switch {
	case empty(view, id):
		return "it holds no shard"
	case s.mayRemove(view, ids, false) != nil:
		return "not all of its shards can be rebuilt: too many others are missing"
	case s.mayDrain(view, ids) != nil:
		return fmt.Sprintf("it will be marked lost in %v, but there is no rebuild target for some of its shards: bring it back, or add servers or devices", left)
	}
	return fmt.Sprintf("its shards will be rebuilt in %v; to start now: strake device replace %d --yes", left, id)
}

// empty tells whether no segment places a shard on a device.
func empty(view *state.View, id deviceID) bool {
	left, _ := view.SegmentsOnDevice(id, 0, 1)
	return len(left) == 0
}

// notBegun names what is left to do while the planner counts no shard.
func notBegun(health state.Health) string {
	if health.Degraded == 0 {
		return ""
	}
	return "the rebuild delay for missing shards of " + layout.CountText(health.Degraded, "segment", "segments")
}
