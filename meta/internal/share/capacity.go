package share

import (
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/internal/wire"
	"strake/meta/state"
	"strake/proto/pb"
)

// diskKey names a disk, by a device if the disk is unknown.
type diskKey struct {
	id     string
	device layout.DeviceID
}

type disk struct {
	rate   qos.Rate
	server layout.ServerID // 0 if several use it, so that it outlives any one of them
}

// Capacity returns the measured capacity of a tier without its largest server. Slow and draining
// devices do not count, and a disk that devices share counts once.
func (s *Table) Capacity(view *state.View, tier layout.Tier, up func(layout.ServerID) bool) (total qos.Rate, devices []*pb.DeviceCapacity, unmeasured int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disks := map[diskKey]disk{}
	for _, srv := range view.Servers() {
		for _, id := range srv.Devices {
			switch d, _ := view.Device(id); {
			case d.State != state.DeviceUp || d.Tier != tier || !up(srv.ID):
			case s.capacities[id] == nil:
				unmeasured++
			default:
				devices = append(devices, s.capacities[id])
				addDisk(disks, srv.ID, s.capacities[id])
			}
		}
	}
	var largest qos.Rate
	byServer := map[layout.ServerID]qos.Rate{}
	for _, d := range disks {
		total = total.Plus(d.rate)
		if d.server != 0 {
			byServer[d.server] = byServer[d.server].Plus(d.rate)
			largest = higher(largest, byServer[d.server])
		}
	}
	return less(total, largest), devices, unmeasured
}

func addDisk(disks map[diskKey]disk, server layout.ServerID, c *pb.DeviceCapacity) {
	key := diskKey{id: c.GetDisk()}
	if key.id == "" {
		key.device = layout.DeviceID(c.GetDevice())
	}
	was, known := disks[key]
	if known && was.server != server {
		server = 0
	}
	disks[key] = disk{higher(was.rate, wire.RateIn(c.GetRate())), server}
}

// CapacityOf returns a device's measured capacity, or nil.
func (s *Table) CapacityOf(id layout.DeviceID) *pb.DeviceCapacity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.capacities[id]
}
