package server

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// checkRoom names the geometries for which no new segment can be placed.
func (s *Server) checkRoom(view *state.View, geometries []layout.Geometry, c *conditions) {
	placer := placement.New(placement.Of(view, s.alive.present, s.figures))
	for _, g := range geometries {
		if n, need := placer.Room(layout.ForData), int(g.M)+1; n < need {
			c.problem(kindNoSpace, "no room for a new %v segment: %d of %s can take a shard, %d are needed; writes are refused\n"+
				"start servers that are down, delete data or add devices", g, n, layout.CountText(placer.Servers(), "server", "servers"), need)
		}
	}
}

// checkFill names the devices that are full or nearly full.
func (s *Server) checkFill(view *state.View, c *conditions) {
	cluster := placement.Of(view, s.alive.present, s.figures)
	for i := range cluster.Devices {
		d := &cluster.Devices[i]
		if d.State == state.DeviceDown || !d.Up {
			continue
		}
		switch free := d.Free(); {
		case free < layout.ForData.Kept(d.Total)+layout.FirstShardLength:
			c.problem(kindDeviceFull, "device %d of server %d is %d %% full and takes no new data", d.ID, d.Server, percent(d.Total-free, d.Total))
		case layout.Warn(d.Total-min(d.Total, d.Other), d.Used+d.Reserved):
			c.problem(kindDeviceFull, "device %d of server %d is %d %% full", d.ID, d.Server, percent(d.Total-free, d.Total))
		}
	}
}

func percent(part, of uint64) uint64 { return part * 100 / max(1, of) }

// geometries are those of the cell's volumes.
func geometries(view *state.View) (list []layout.Geometry) {
	view.EachVolume(func(v *state.Volume) {
		if !slices.Contains(list, v.Geometry) {
			list = append(list, v.Geometry)
		}
	})
	return list
}
